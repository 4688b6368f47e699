/**
 * The table of all commands, with their help and their source files. A file is loaded only when its command runs.
 */

import type { Options } from 'yargs'
import type { Arguments } from './arguments.ts'
import type { Context } from './context.ts'

export interface Command {
  readonly options: Readonly<Record<string, Options>>
  /** The operands after the options, as shown in the help. */
  readonly operands: { readonly usage: string; readonly min: number; readonly max: number }
  /** Whether `--dc` may name several datacenters. The results are kept in memory until they are printed. */
  readonly inSeveralDatacenters?: boolean
  /** Runs the command. `reportFailure` prints the error if it throws. */
  run(args: Arguments, context: Context): Promise<void>
}

export interface CommandEntry {
  /** The words of the command, such as `pin add`. */
  readonly name: string
  readonly describe: string
  readonly hidden?: boolean
  load(): Promise<Command>
}

export const commandGroups: ReadonlyMap<string, string> = new Map([
  ['peers', 'The members of the cluster.'],
  ['pin', 'The pinset.'],
  ['name', 'IPNS names, whose keys the cluster keeps.'],
  ['backup', 'Backups of the pins and their content, in a folder or an S3 bucket.'],
  ['token', 'Access tokens, with which others use the APIs of the cluster.'],
  ['health', 'Alerts, metrics and connections of the cluster.'],
  ['ipfs', 'The IPFS nodes of the peers.']
])

export const commandTable: readonly CommandEntry[] = [
  {
    name: 'id',
    describe: 'Show the ID, addresses and IPFS node of the peer',
    load: async () => (await import('./commands/id.ts')).id
  },
  {
    name: 'info',
    describe: 'Show the version, the leader and the consensus state of the peer',
    load: async () => (await import('./commands/info.ts')).info
  },
  {
    name: 'members',
    describe: 'List the nodes that find each other by gossip',
    load: async () => (await import('./commands/members.ts')).members
  },
  {
    name: 'join',
    describe: 'Connect the peer with other nodes',
    load: async () => (await import('./commands/join.ts')).join
  },
  {
    name: 'leave',
    describe: 'Let the peer leave the cluster permanently, and stop it',
    load: async () => (await import('./commands/leave.ts')).leave
  },
  {
    name: 'force-leave',
    describe: 'Remove a failed node permanently',
    load: async () => (await import('./commands/force-leave.ts')).forceLeave
  },
  {
    name: 'mirrors',
    describe: 'Show how far the pins of other datacenters are copied',
    load: async () => (await import('./commands/mirrors.ts')).mirrors
  },
  {
    name: 'workers',
    describe: 'List the background work of the peer, with its progress and last error',
    load: async () => (await import('./commands/workers.ts')).workers
  },
  {
    name: 'monitor',
    describe: 'Print new log lines of the peer',
    load: async () => (await import('./commands/monitor.ts')).monitor
  },
  {
    name: 'events',
    describe: 'Print what happens in the cluster, as it happens',
    load: async () => (await import('./commands/events.ts')).events
  },
  {
    name: 'reload',
    describe: 'Let the peer reload its configuration',
    load: async () => (await import('./commands/reload.ts')).reload
  },
  {
    name: 'peers ls',
    describe: 'List all members and their addresses',
    load: async () => (await import('./commands/peers-ls.ts')).peersLs
  },
  {
    name: 'peers raft',
    describe: 'Show the leader, the voters and the log of each member',
    load: async () => (await import('./commands/peers-raft.ts')).peersRaft
  },
  {
    name: 'peers health',
    describe: 'Show whether the servers are healthy, and how many more may fail',
    load: async () => (await import('./commands/peers-health.ts')).peersHealth
  },
  {
    name: 'peers transfer',
    describe: 'Transfer leadership to another member',
    load: async () => (await import('./commands/peers-transfer.ts')).peersTransfer
  },
  {
    name: 'peers invite',
    describe: 'Let a new machine join the cluster without its secret',
    load: async () => (await import('./commands/peers-invite.ts')).peersInvite
  },
  {
    name: 'peers drain',
    describe: 'Move the pins of a member to others',
    load: async () => (await import('./commands/peers-drain.ts')).peersDrain
  },
  {
    name: 'peers rebalance',
    describe: 'Move pins from full disks to emptier ones',
    load: async () => (await import('./commands/peers-rebalance.ts')).peersRebalance
  },
  {
    name: 'peers rm',
    describe: 'Move the pins of a member to others, and remove it',
    load: async () => (await import('./commands/peers-rm.ts')).peersRm
  },
  {
    name: 'add',
    describe: 'Add files and directories, and pin them',
    load: async () => (await import('./commands/add.ts')).add
  },
  {
    name: 'publish',
    describe: 'Add a folder, wait for its copies, and switch a name to it',
    load: async () => (await import('./commands/publish.ts')).publish
  },
  {
    name: 'pin add',
    describe: 'Pin content by CID or path',
    load: async () => (await import('./commands/pin-add.ts')).pinAdd
  },
  {
    name: 'pin import',
    describe: 'Pin all CIDs in a file',
    load: async () => (await import('./commands/pin-import.ts')).pinImport
  },
  {
    name: 'pin rm',
    describe: 'Unpin content by CID or path',
    load: async () => (await import('./commands/pin-rm.ts')).pinRm
  },
  {
    name: 'pin restore',
    describe: 'Bring removed pins back from the trash',
    load: async () => (await import('./commands/pin-trash.ts')).pinRestore
  },
  {
    name: 'pin purge',
    describe: 'Delete pins from the trash, and release their content',
    load: async () => (await import('./commands/pin-trash.ts')).pinPurge
  },
  {
    name: 'pin search',
    describe: 'Find pins by name, metadata or status',
    load: async () => (await import('./commands/pin-search.ts')).pinSearch
  },
  {
    name: 'pin why',
    describe: 'Show who needs a CID: operators, versions, follows, mirrors, sharded roots, uploads, the trash',
    load: async () => (await import('./commands/pin-why.ts')).pinWhy
  },
  {
    name: 'pin protect',
    describe: 'Let nobody remove a pin',
    load: async () => (await import('./commands/pin-protect.ts')).pinProtect
  },
  {
    name: 'pin unprotect',
    describe: 'Let a protected pin be removed again',
    load: async () => (await import('./commands/pin-protect.ts')).pinUnprotect
  },
  {
    name: 'pin update',
    describe: 'Pin new content with the options and peers of an existing pin',
    load: async () => (await import('./commands/pin-update.ts')).pinUpdate
  },
  {
    name: 'pin follows',
    describe: 'List the pins that follow a name',
    load: async () => (await import('./commands/pin-follow.ts')).pinFollows
  },
  {
    name: 'pin unfollow',
    describe: 'Stop following a name, and keep its pin',
    load: async () => (await import('./commands/pin-follow.ts')).pinUnfollow
  },
  {
    name: 'pin ls',
    describe: 'List the pinset, or show one pin',
    load: async () => (await import('./commands/pin-ls.ts')).pinLs
  },
  {
    name: 'name create',
    describe: 'Create an IPNS name, whose key stays on the servers',
    load: async () => (await import('./commands/name.ts')).nameCreate
  },
  {
    name: 'name publish',
    describe: 'Point a name to a CID or path, without pinning it',
    load: async () => (await import('./commands/name.ts')).namePublish
  },
  {
    name: 'name ls',
    describe: 'List the names and their values',
    load: async () => (await import('./commands/name.ts')).nameLs
  },
  {
    name: 'name rename',
    describe: 'Change the label of a name',
    load: async () => (await import('./commands/name.ts')).nameRename
  },
  {
    name: 'name versions',
    describe: 'List the versions of a name that `publish` keeps',
    load: async () => (await import('./commands/publish.ts')).nameVersions
  },
  {
    name: 'name rollback',
    describe: 'Switch a name to an earlier version',
    load: async () => (await import('./commands/publish.ts')).nameRollback
  },
  {
    name: 'name rm',
    describe: 'Remove a name, and delete its key',
    load: async () => (await import('./commands/name.ts')).nameRm
  },
  {
    name: 'name import',
    describe: 'Create a name from a key of Quorate or Kubo',
    load: async () => (await import('./commands/name.ts')).nameImport
  },
  {
    name: 'name export',
    describe: 'Save the private key of a name in a file',
    load: async () => (await import('./commands/name.ts')).nameExport
  },
  {
    name: 'top',
    describe: 'Show the peers, copies and alerts of the cluster, live',
    load: async () => (await import('./commands/top.ts')).top
  },
  {
    name: 'status',
    describe: 'Show the status of each pin on each peer',
    load: async () => (await import('./commands/status.ts')).status
  },
  {
    name: 'recover',
    describe: 'Retry failed pins immediately',
    load: async () => (await import('./commands/recover.ts')).recover
  },
  {
    name: 'backup create',
    describe: 'Back up the pins and their content to a folder or an S3 bucket',
    load: async () => (await import('./commands/backup-create.ts')).backupCreate
  },
  {
    name: 'backup ls',
    describe: 'List the backups of a target',
    load: async () => (await import('./commands/backup-ls.ts')).backupLs
  },
  {
    name: 'backup verify',
    describe: 'Check that the backups of a target can be restored',
    load: async () => (await import('./commands/backup-verify.ts')).backupVerify
  },
  {
    name: 'backup restore',
    describe: 'Restore all pins of a backup, or some, with their content',
    load: async () => (await import('./commands/backup-restore.ts')).backupRestore
  },
  {
    name: 'backup prune',
    describe: 'Remove old backups, and free their space',
    load: async () => (await import('./commands/backup-prune.ts')).backupPrune
  },
  {
    name: 'token create',
    describe: 'Create an access token for the APIs of the cluster',
    load: async () => (await import('./commands/token.ts')).tokenCreate
  },
  {
    name: 'token ls',
    describe: 'List the access tokens',
    load: async () => (await import('./commands/token.ts')).tokenLs
  },
  {
    name: 'token revoke',
    describe: 'Make an access token invalid on all peers',
    load: async () => (await import('./commands/token.ts')).tokenRevoke
  },
  {
    name: 'health alerts',
    describe: 'List the current problems of the cluster',
    load: async () => (await import('./commands/health-alerts.ts')).healthAlerts
  },
  {
    name: 'health metrics',
    describe: 'Show a metric of all members, or list the metrics',
    load: async () => (await import('./commands/health-metrics.ts')).healthMetrics
  },
  {
    name: 'health bandwidth',
    describe: 'Show the network traffic of the peer by protocol',
    load: async () => (await import('./commands/health-bandwidth.ts')).healthBandwidth
  },
  {
    name: 'health graph',
    describe: 'Print the connections between peers in the DOT language',
    load: async () => (await import('./commands/health-graph.ts')).healthGraph
  },
  {
    name: 'health reachability',
    describe: 'Show whether the server reaches the servers of all datacenters',
    load: async () => (await import('./commands/health-reachability.ts')).healthReachability
  },
  {
    name: 'version',
    describe: 'Show the version of the peer',
    load: async () => (await import('./commands/version.ts')).version
  },
  {
    name: 'ipfs gc',
    describe: 'Delete unpinned blocks from the IPFS nodes',
    load: async () => (await import('./commands/ipfs-gc.ts')).ipfsGc
  },
  {
    name: 'doctor',
    describe: 'Check the cluster, and say what to do about each problem',
    load: async () => (await import('./commands/doctor.ts')).doctor
  },
  {
    name: 'completion',
    describe: 'Print the script for completion in bash, zsh or fish',
    load: async () => (await import('./commands/completion.ts')).completion
  },
  {
    name: 'complete',
    describe: 'List the words that complete a command line',
    hidden: true,
    load: async () => complete
  },
  {
    name: 'commands',
    describe: 'List all commands',
    hidden: true,
    load: async () => listCommands
  }
]

export type FoundCommand =
  | { readonly type: 'command'; readonly entry: CommandEntry; readonly rest: readonly string[] }
  | { readonly type: 'group'; readonly name: string; readonly rest: readonly string[] }

/** @returns undefined if no command starts with the first word */
export function findCommand(words: readonly string[]): FoundCommand | undefined {
  for (const length of [2, 1]) {
    const name = words.slice(0, length).join(' ')
    const entry = commandTable.find((candidate) => candidate.name === name)
    if (entry !== undefined) return { type: 'command', entry, rest: words.slice(entry.name.split(' ').length) }
  }
  const [first = ''] = words
  return commandGroups.has(first) ? { type: 'group', name: first, rest: words.slice(1) } : undefined
}

/** `commands`: prints the name of every command, one per line, for shell completion. */
const listCommands: Command = {
  options: {},
  operands: { usage: '', min: 0, max: 0 },
  run: async (_args, context) => {
    const names = commandTable.filter(({ hidden }) => hidden !== true).map(({ name }) => name)
    await context.io.writeOut(`${names.join('\n')}\n`)
  }
}

/** `complete`: called by the scripts that `completion` prints. */
const complete: Command = {
  options: {},
  operands: { usage: '-- <word>…', min: 0, max: Number.POSITIVE_INFINITY },
  run: async (args, { io }) => {
    const { completionsOf } = await import('./commands/completion.ts')
    const found = await completionsOf(args.operands, commandTable, findCommand)
    await io.writeOut(found.map((word) => `${word}\n`).join(''))
  }
}
