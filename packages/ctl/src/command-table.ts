/**
 * Looks up commands by name.
 *
 * Each command is declared once, in the file for its group in `commands/`, and running a command loads only that
 * group's file. The help, however, loads the files of all groups. A command that is long or needs large libraries is
 * therefore implemented in a separate file, which its entry loads on demand.
 */

import { type CommandEntry, type FoundCommand, lazy } from './command.ts'
import { withStaleCheck } from './stale-reads.ts'

interface Subject {
  /** The first word of the commands in this group, such as `pin`. */
  readonly group: string
  readonly describe: string
  file(): Promise<{ readonly commands: readonly CommandEntry[] }>
}

/** The single-word commands in `commands/node.ts`, which have no group prefix. */
const node: Subject = { group: '', describe: '', file: () => import('./commands/node.ts') }

/** All groups and standalone commands, in the order in which `commands` prints them. `help.ts` sorts them by task. */
const table: readonly (Subject | CommandEntry)[] = [
  node,
  { group: 'peers', describe: 'The members of the cluster.', file: () => import('./commands/peers.ts') },
  lazy('add', 'Add files and directories, and pin them', () => import('./commands/add.ts')),
  lazy('ls', 'List a stored folder', () => import('./commands/ls.ts')),
  lazy('cat', 'Print a stored file', () => import('./commands/cat.ts')),
  lazy('get', 'Download a file or folder, and verify it', () => import('./commands/get.ts')),
  lazy('link', 'Print a link to a file or folder that works without a token', () => import('./commands/link.ts')),
  lazy(
    'sync',
    'Make a folder in the tree equal to a local one, sending only changes',
    () => import('./commands/sync.ts')
  ),
  lazy('publish', 'Add a folder, wait for its copies, and switch a name to it', () => import('./commands/publish.ts')),
  {
    group: 'files',
    describe: 'The tree: a replicated folder in which single files can be changed.',
    file: () => import('./commands/files.ts')
  },
  { group: 'pin', describe: 'The pinset.', file: () => import('./commands/pin.ts') },
  { group: 'name', describe: 'IPNS names, whose keys the cluster keeps.', file: () => import('./commands/name.ts') },
  lazy('top', 'Show the peers, copies and alerts of the cluster, live', () => import('./commands/top.ts')),
  lazy('status', 'Show the status of each pin on each peer', () => import('./commands/status.ts')),
  lazy('recover', 'Retry failed pins immediately', () => import('./commands/recover.ts')),
  {
    group: 'backup',
    describe: 'Backups of the pins and their content, in a folder or an S3 bucket.',
    file: () => import('./commands/backup.ts')
  },
  {
    group: 'policy',
    describe: 'The rules that every peer obeys: a private network, closed APIs, and the retention period.',
    file: () => import('./commands/policy.ts')
  },
  {
    group: 'token',
    describe: 'Access tokens, with which others use the APIs of the cluster.',
    file: () => import('./commands/token.ts')
  },
  lazy(
    'upload-url',
    'Create a URL to which a web page can upload once, without a token',
    () => import('./commands/upload-url.ts')
  ),
  {
    group: 'owner',
    describe: 'Other people who use the cluster, within limits.',
    file: () => import('./commands/owner.ts')
  },
  { group: 'deny', describe: 'Content that no peer serves or accepts.', file: () => import('./commands/deny.ts') },
  lazy(
    'erase',
    'Remove every pin that contains a file, and wipe the file from the disks of all peers',
    () => import('./commands/erase.ts')
  ),
  {
    group: 'health',
    describe: 'Alerts, metrics and connections of the cluster.',
    file: () => import('./commands/health.ts')
  },
  lazy('version', 'Show the version of the peer', () => import('./commands/version.ts')),
  { group: 'ipfs', describe: 'The IPFS nodes of the peers.', file: () => import('./commands/ipfs.ts') },
  lazy('doctor', 'Check the cluster, and say what to do about each problem', () => import('./commands/doctor.ts')),
  lazy('completion', 'Print the script for completion in bash, zsh or fish', () => import('./commands/completion.ts')),
  // Called by the scripts that `completion` prints.
  {
    name: 'complete',
    describe: 'List the words that complete a command line',
    hidden: true,
    operands: { usage: '-- <word>…', min: 0, max: Number.POSITIVE_INFINITY },
    run: async (args, { io }) => {
      const { completionsOf } = await import('./commands/completion.ts')
      const found = await completionsOf(args.operands, await visibleCommands(), findCommand)
      await io.writeOut(found.map((word) => `${word}\n`).join(''))
    }
  },
  // Prints one command name per line, for shell completion.
  {
    name: 'commands',
    describe: 'List all commands',
    hidden: true,
    run: async (_args, { io }) => await io.writeOut((await visibleCommands()).map(({ name }) => `${name}\n`).join(''))
  }
]

const entriesOf = async (row: Subject | CommandEntry): Promise<readonly CommandEntry[]> =>
  'group' in row ? (await row.file()).commands : [row]

/** Returns the commands that the help lists. */
export async function visibleCommands(): Promise<readonly CommandEntry[]> {
  return (await Promise.all(table.map(entriesOf))).flat().filter(({ hidden }) => hidden !== true)
}

/**
 * Finds the command or group of commands that the first words name, and loads it.
 *
 * @returns undefined if no command starts with the first word
 */
export async function findCommand(words: readonly string[]): Promise<FoundCommand | undefined> {
  const [first = ''] = words
  const row = table.find((row) => ('group' in row ? row.group : row.name) === first.split(' ')[0]) ?? node
  const entry = (await entriesOf(row)).find(({ name }) => name === words.slice(0, 2).join(' ') || name === first)
  if (entry !== undefined) {
    const { name, describe } = entry
    const command = withStaleCheck(name, 'load' in entry ? await entry.load() : entry)
    return { type: 'command', name, describe, command, rest: words.slice(name.split(' ').length) }
  }
  const isGroup = row !== node && 'group' in row && row.group === first
  return isGroup ? { type: 'group', name: first, describe: row.describe, rest: words.slice(1) } : undefined
}
