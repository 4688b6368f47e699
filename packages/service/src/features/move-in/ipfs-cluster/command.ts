/**
 * Implements `quorate-service migrate` for IPFS Cluster, including `migrate status` and `migrate finish`. Called by
 * `cli/migrate-syntax.ts`.
 */

import { open } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { errorMessage } from '@quorate/base'
import { exists, replaceFile } from '@quorate/base/disk'
import { errorInLines } from '@quorate/base/printable'
import type { QuorateClient } from '@quorate/client'
import type { Pin } from '@quorate/client/api'
import type { ConfigSetting } from '@quorate/config'
import {
  awaitedPeers,
  labelOf,
  type MigrationRecord,
  migrationLayout,
  readMigration
} from '../../../node/data-folder/migration-file.ts'
import { configFolder, folderLayout, homeFolder, migratedFolderIn } from '../../../node/data-folder/paths.ts'
import { type CommandIo, Questions } from '../../../node/terminal/io.ts'
import { readPins } from '../../../state/import/pin-json.ts'
import { hasStarted, planFolder, refuseUsedFolder, writeFolder } from './new-folder.ts'
import { type OldFolder, peerIds, readOldFolder } from './old-folder.ts'
import { comparePinsets, connectToOldPeer, listPeers, listPins, PinSurvey } from './old-peer.ts'
import { describeNextSteps, describePlan, type Plan } from './plan-text.ts'
import { chooseRoles } from './roles.ts'

export interface MigrateArguments {
  /** The data folder that the user has named for Quorate. It may be the folder of IPFS Cluster. */
  readonly folder: string
  readonly from: string | undefined
  readonly servers: readonly string[]
  readonly clients: readonly string[]
  readonly isFollower: boolean
  /** A file with the exported pins. If undefined, the pins are read from the running IPFS Cluster peer. */
  readonly pinsFile: string | undefined
  /** The values of `--set` and similar options, for the new configuration. */
  readonly settings?: readonly ConfigSetting[]
  readonly allowEmpty: boolean
  readonly skipComparison: boolean
  readonly dryRun: boolean
  readonly yes: boolean
}

type ReadPins = () => AsyncIterable<readonly Pin[]>

/**
 * Prints the plan, asks for confirmation, and writes the new data folder.
 *
 * @returns the exit code, which is 1 if the user declined
 */
export async function runMigrate(args: MigrateArguments, io: CommandIo): Promise<number> {
  const { from, to } = await findFolders(args, io)
  await refuseUsedFolder(to)
  if (await hasStarted(to)) {
    io.err(`The peer in ${to} is migrated and has been started, so nothing is changed.\n`)
    return await runMigrateStatus(to, io)
  }
  const old = await readOldFolder(from, io.env)
  const client = args.isFollower || args.pinsFile !== undefined ? undefined : await connect(old)
  const pins = pinSource(args, client)
  const plan = await makePlan(args, old, to, { client, pins }, io)
  io.out(`${describePlan(plan)}\n`)
  if (args.dryRun) {
    io.err('This was a dry run. Nothing was changed.\n')
    return 0
  }
  if (!args.yes && !(await confirm(`This writes ${to}.`, io))) return 1
  // The pins are read again, because they may have changed while the operator was deciding.
  const count = await writeFolder(plan.target, old, plan.roles, pins?.())
  const start = `quorate-service${configFolder(undefined, io.env) === to ? '' : ` --config ${to}`} daemon`
  const saved =
    pins === undefined
      ? ''
      : `, with the ${count} pins that the peer has now. Later pins and unpins in IPFS Cluster are not taken over, unless you repeat this command before Quorate starts`
  io.out(`${to} is written${saved}.\n${describeNextSteps(plan.roles, start)}`)
  return 0
}

/** Determines the old and the new data folder. If both are the same, the new peer gets a subfolder of it. */
async function findFolders(
  { folder, from }: MigrateArguments,
  { env }: CommandIo
): Promise<{ from: string; to: string }> {
  const isOld = (await exists(folderLayout(folder).config)) && !(await exists(migrationLayout(folder).root))
  const usual = env.IPFS_CLUSTER_PATH || join(homeFolder(env), '.ipfs-cluster')
  const old = resolve(from ?? (isOld ? folder : usual))
  return { from: old, to: old === folder ? migratedFolderIn(old) : folder }
}

async function connect(old: OldFolder): Promise<QuorateClient> {
  try {
    return await connectToOldPeer(old)
  } catch (cause) {
    throw errorInLines(
      (text) => new Error(text, { cause }),
      [
        `cannot ask the IPFS Cluster peer of ${old.path} for its pins: ${errorMessage(cause)}.`,
        'Start it, and give this command the same CLUSTER_* variables. For a peer that cannot run, add --pins with the file of ' +
          '`ipfs-cluster-service state export`, and --servers. For a follower, add --follower'
      ]
    )
  }
}

/**
 * Returns a function that lists the old peer's pins. Returns undefined for a follower, whose pins are not taken over.
 */
function pinSource(
  { isFollower, pinsFile, allowEmpty }: MigrateArguments,
  client: QuorateClient | undefined
): ReadPins | undefined {
  if (client !== undefined) {
    return async function* () {
      let isEmpty = true
      for await (const pins of listPins(client)) {
        isEmpty = false
        yield pins
      }
      if (isEmpty && !allowEmpty)
        throw new Error(
          'IPFS Cluster lists no pins, as it also does while it starts. Wait until it is READY, or add --allow-empty'
        )
    }
  }
  if (isFollower || pinsFile === undefined) return undefined
  return async function* () {
    await using file = await open(pinsFile)
    yield* readPins(file.createReadStream({ highWaterMark: 256 * 1024 }), pinsFile)
  }
}

async function makePlan(
  args: MigrateArguments,
  old: OldFolder,
  to: string,
  { client, pins }: { readonly client: QuorateClient | undefined; readonly pins: ReadPins | undefined },
  io: CommandIo
): Promise<Plan> {
  const self = old.identity.peerId.toString()
  const [servers, clients] = [peerIds(args.servers, '--servers'), peerIds(args.clients, '--clients')]
  const listed = client && (await listPeers(client))
  const survey = new PinSurvey()
  for await (const some of pins?.() ?? []) for (const pin of some) survey.add(pin)
  const { peername } = old.config.cluster
  const holders = [...survey.holders.keys()]
  const { trusted } = old
  const roles = chooseRoles({ self, peername, trusted, listed, holders, servers, clients, isFollower: args.isFollower })
  const target = planFolder(to, old, roles, listed ?? [], io.env, args.settings)

  let differences: Plan['differences'] = client === undefined ? 'the peer was not asked' : '--skip-comparison is set'
  if (client !== undefined && !args.skipComparison) {
    const others = (listed ?? []).filter(({ id, error }) => id !== self && error === '').map(({ id }) => id)
    // A failure is only shown in the plan, because the result of the migration does not depend on the comparison.
    differences = others.length === 0 ? new Map() : await comparePinsets(client, self, others).catch(errorMessage)
  }
  return { old, target, roles, listed, survey, differences }
}

async function confirm(question: string, io: CommandIo): Promise<boolean> {
  using questions = new Questions(io)
  if (await questions.confirm(question)) return true
  io.err('Nothing was changed.\n')
  return false
}

async function requireMigration(folder: string): Promise<MigrationRecord> {
  const record = await readMigration(folder)
  if (record === undefined) throw new Error(`the peer in ${folder} was not migrated from IPFS Cluster`)
  return record
}

/** Prints which peers have joined. It reads the daemon's record from disk, so the peer may be running or stopped. */
export async function runMigrateStatus(folder: string, io: CommandIo): Promise<number> {
  const record = await requireMigration(folder)
  if (record.peers.length === 0) {
    io.out('This peer only stores. Run this command on a server.\n')
    return 0
  }
  for (const peer of record.peers)
    io.out(`${record.joined.includes(peer.id) ? 'joined ' : 'awaited'}  ${peer.role.padEnd(8)}  ${labelOf(peer)}\n`)
  const count = awaitedPeers(record).length
  io.out(
    record.isFinished
      ? `The migration is finished${count === 0 ? ', and all peers have joined' : '. The awaited peers can still join, and add their pins'}.\n`
      : 'No copy is moved or removed until all have joined. To go on without them, run `quorate-service migrate finish` on a server.\n'
  )
  return 0
}

/**
 * Tells the server to stop waiting for the peers that have not joined.
 *
 * @returns the exit code, which is 1 if the user declined
 */
export async function runMigrateFinish(folder: string, yes: boolean, io: CommandIo): Promise<number> {
  const record = await requireMigration(folder)
  if (record.isFinished) return await runMigrateStatus(folder, io)
  if (!record.peers.some(({ id, role }) => id === record.id && role === 'server'))
    throw new Error('this peer is no server: run `quorate-service migrate finish` on a server')
  if (!record.joined.includes(record.id))
    throw new Error(
      'this server has not joined yet: start it with `quorate-service daemon`, and wait until it has added its pins'
    )
  const awaited = awaitedPeers(record).map(labelOf).join(', ')
  const what = `The cluster stops waiting for ${awaited}. Pins that only they know are missing until they join, and their copies may be replaced.`
  if (!yes && !(await confirm(what, io))) return 1
  await replaceFile(migrationLayout(folder).finish, '', { mode: 0o644 })
  io.out('The migration ends within seconds if this server is running, and otherwise when it starts.\n')
  return 0
}
