/**
 * Implements `quorate-service state export`, `import` and `cleanup`, which work on the pinset of this peer.
 * The flags and the file format are the same as in `ipfs-cluster-service state`. Called by `main.ts`.
 */

import { open, rm } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { errorCode, fallbackOn, pause } from '@quorate/base'
import type { QuorateClient } from '@quorate/client'
import {
  type Denial,
  groupDenials,
  hasTreeMark,
  isMarkedByUser,
  isPrivate,
  type Pin,
  type PinClaim
} from '@quorate/client/api'
import type { ServiceConfig } from '@quorate/config'
import { folderLayout } from '../node/data-folder/paths.ts'
import { isIpfsClusterRaft } from '../node/data-folder/raft-folder.ts'
import { loadCommandConfig, lockUnlessRunning } from '../node/terminal/command-config.ts'
import type { CommandIo } from '../node/terminal/io.ts'
import { isOuterLineage, lineageOf, withoutLineage } from '../state/pins/marks.ts'
import { withLockedFolder } from './locked-folder.ts'

/** An export is written in chunks of about this many characters. */
const CHUNK_CHARACTERS = 256 * 1024

/** The exit code if an export may lack acknowledged pins, or if an import leaves out something of its file. */
const INCOMPLETE = 4

interface ExportConsents {
  /** Allows an export from a cluster with owners, which leaves out the owners and their pins. */
  readonly withoutOwners: boolean
  /** Accepts the pins of a stopped server, although its log is damaged or other servers may have newer ones. */
  readonly stale: boolean
}

/**
 * Writes all pins to a file, whether the peer is running or stopped.
 *
 * @param file - the path to write, or undefined for standard output
 * @returns the exit code
 */
export async function runStateExport(
  folder: string,
  file: string | undefined,
  io: CommandIo,
  { withoutOwners, stale }: ExportConsents
): Promise<number> {
  const config = await loadCommandConfig(folder, io)
  using lock = await lockUnlessRunning(folder)
  const write = (pins: AsyncIterable<Pin>): Promise<number> => writePins(pins, file, io)
  const { count, mayLackPins } =
    lock === undefined
      ? { count: await exportRunning(config, io, write, withoutOwners), mayLackPins: false }
      : await exportStopped(config, io, write, withoutOwners)
  io.err(`${count} pins written to ${file ?? 'standard output'}\n`)
  if (!mayLackPins || stale) return 0
  io.err('The export may lack pins that the cluster has acknowledged. To accept that, add --stale\n')
  return INCOMPLETE
}

/** An export cannot represent a tree of files, so its roots become ordinary pins, which keep the content. */
async function* treesAsPins(
  pins: AsyncIterable<Pin>,
  claimsOn: (cid: string) => Promise<readonly Pick<PinClaim, 'holder' | 'pin'>[]>,
  io: CommandIo
): AsyncGenerator<Pin> {
  for await (const pin of pins) {
    if (!hasTreeMark(pin) || isMarkedByUser(pin, await claimsOn(pin.cid))) {
      yield pin
      continue
    }
    const lineage = lineageOf(pin)
    if (lineage !== undefined)
      io.err(
        `The file will have the tree of files as the ordinary pin /ipfs/${pin.cid}${isOuterLineage(lineage) ? ', whose folder "files" is the tree' : ''}. To save it as a tree: quorate-ctl backup create\n`
      )
    yield { ...withoutLineage(pin), private: isPrivate(pin) }
  }
}

type WritePins = (pins: AsyncIterable<Pin>) => Promise<number>

/** Reads the pinset from the running daemon, including all changes that the cluster has acknowledged. */
async function exportRunning(
  config: ServiceConfig,
  io: CommandIo,
  write: WritePins,
  withoutOwners: boolean
): Promise<number> {
  const { createClient, denialsOfLine, isDenialsLine } = await import('@quorate/client')
  const { findRunningPeer } = await import('../node/data-folder/running-peer.ts')
  const [user] = Object.entries(config.api.restapi?.basicAuthCredentials ?? {})
  const credentials = {
    ...(io.env.QUORATE_TOKEN === undefined ? {} : { token: io.env.QUORATE_TOKEN }),
    ...(user === undefined ? {} : { basicAuth: { user: user[0], password: user[1] } })
  }
  const advice = 'Stop the peer, or put the address of its REST API into CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS'
  const options = await findRunningPeer(config, io.env, credentials, advice)
  const client = createClient(options)
  io.err(`The peer is running: asking it at ${options.multiaddr}\n`)
  noteNames((await client.names.list()).length, io)
  const owners = await Array.fromAsync(client.backup.owners(), (row) => (row as { owner: string }).owner)
  const series = await Array.fromAsync(client.backup.series())
  noteDenials(series.filter(isDenialsLine).flatMap(denialsOfLine), io)
  // The ordinary list of pins omits replaced pins, although they may be the only complete versions of their content. If
  // there are any, the backup route is used instead.
  const replaced = await Array.fromAsync(client.replacements())
  const claimsOn = (cid: string) => client.claims(cid).then(({ claims }) => claims)
  if (owners.length + replaced.length === 0)
    return await write(treesAsPins(client.allocations({ consistency: 'linearizable' }), claimsOn, io))
  checkOwners(new Set(owners).size, withoutOwners, io)
  const { readLine } = await import('../features/backups/index.ts')
  async function* ofOperators(): AsyncGenerator<Pin> {
    const pinset = await client.backup.pinset()
    await using _open = { [Symbol.asyncDispose]: () => pinset.close() }
    for await (const lines of pinset.lines())
      for (const { pin, owner, isTree } of lines.map(readLine))
        if (owner === undefined) yield isTree ? await withSnapshot(client, pin) : pin
  }
  return await write(treesAsPins(ofOperators(), claimsOn, io))
}

/**
 * A backup lists a tree after the operators' pins, and in an import the later line of a CID wins. If the operators have
 * pinned the tree's root as a snapshot, this returns the cluster's pin, so that the snapshot keeps its options.
 */
export async function withSnapshot(client: Pick<QuorateClient, 'allocation'>, tree: Pin): Promise<Pin> {
  const { pin } = await client
    .allocation(tree.cid, { consistency: 'linearizable' })
    .catch(fallbackOn('pin-not-found', { pin: tree }))
  // The tree may have left this root meanwhile, and the snapshot alone may keep less.
  const keepsAll = pin.mode === 'recursive' && pin.expireAtMs === undefined
  return keepsAll ? { ...pin, metadata: { ...tree.metadata, ...pin.metadata } } : tree
}

/**
 * Refuses to export from a cluster with owners, unless `--without-owners` is given. The file format cannot represent
 * owners. An import would give their pins to the operators, and lose the owners' names and metadata for them.
 */
function checkOwners(count: number, withoutOwners: boolean, io: CommandIo): void {
  if (count === 0) return
  const lack = `the owners of the cluster (${count}) and their pins. Save them with: quorate-ctl backup create`
  if (!withoutOwners)
    throw new Error(`An export cannot hold ${lack}. To export only the pins of the operators, add --without-owners`)
  io.err(`The file will not have ${lack}\n`)
}

function noteNames(count: number, io: CommandIo): void {
  if (count > 0)
    io.err(
      `The file will not have the IPNS names of the cluster (${count}). Save their keys with: quorate-ctl name export\n`
    )
}

function noteDenials(denials: readonly Pick<Denial, 'cid' | 'path'>[], io: CommandIo): void {
  const count = groupDenials(denials).length
  if (count > 0)
    io.err(
      `Warning: the file will not have the list of denied content (${count}), so another cluster would serve that content. Save the list with: quorate-ctl backup create\n`
    )
}

async function exportStopped(
  config: ServiceConfig,
  io: CommandIo,
  write: WritePins,
  withoutOwners: boolean
): Promise<{ readonly count: number; readonly mayLackPins?: boolean }> {
  const { stagedPins, isStaged } = await import('../state/import/imported-pins.ts')
  const { refuseNewerStores } = await import('../state/store/stored-versions.ts')
  await refuseNewerStores(config)
  const { dataFolder, backupsRotate } = config.consensus.raft
  const { imports } = folderLayout(config.folder)
  if (await isStaged(imports)) {
    io.err('These are the pins of `state import`, which the cluster gets when the peer is started.\n')
    return { count: await write(stagedPins(imports)) }
  }
  if (await isIpfsClusterRaft(dataFolder)) return { count: await exportIpfsCluster(dataFolder, io, write) }
  const { loadIdentity } = await import('../node/data-folder/identity.ts')
  const { isCutShort, openStoredPinset } = await import('../cluster/bootstrap/recover.ts')
  if (await isCutShort(config.folder))
    throw new Error('Cannot export the pins: an earlier `recover` was cut short. Run it again to finish it')
  const id = (await loadIdentity(config.folder, io.env)).peerId.toString()
  await using stored = await openStoredPinset({ folder: config.folder, dataFolder, backupsRotate, id })
  const { end, voters, damage } = stored.position
  if (damage !== undefined) io.err(`Warning: the log is damaged, and pins may be missing: ${damage}\n`)
  if (voters.length > 1) {
    io.err(
      `The log of this peer ends at term ${end.term}, entry ${end.index}. Pins that were acknowledged later are on the other peers: ` +
        'export from the peer whose log ends last, or from a running one.\n'
    )
  }
  noteNames(stored.pinset.names().size, io)
  noteDenials([...stored.pinset.denials.all.values()], io)
  checkOwners(stored.pinset.owners.all.size, withoutOwners, io)
  const { decodePin } = await import('../state/pins/pin-codec.ts')
  async function* ofOperators(): AsyncGenerator<Pin> {
    for await (const [, record] of stored.pinset.recordsWithoutOwners()) yield decodePin(record).pin
  }
  const claimsOn = async (cid: string) =>
    ((await stored.pinset.claims(cid))?.claims ?? []).map(({ claimant, pin }) => ({ holder: claimant, pin }))
  const count = await write(treesAsPins(ofOperators(), claimsOn, io))
  return { count, mayLackPins: damage !== undefined || voters.length > 1 }
}

async function exportIpfsCluster(dataFolder: string, io: CommandIo, write: WritePins): Promise<number> {
  const { findIpfsClusterSnapshot, readIpfsClusterSnapshot } = await import('../state/import/ipfs-cluster-snapshot.ts')
  const snapshot = await findIpfsClusterSnapshot(dataFolder)
  if (snapshot === undefined) {
    throw new Error(
      `Cannot export the pins in ${dataFolder}: ipfs-cluster-service left no snapshot there. Start and stop it in order once, which writes one`
    )
  }
  io.err(
    `These are the pins of ipfs-cluster-service as of entry ${snapshot.index}, when it last stopped in order. Later ones are missing.\n`
  )
  let expiring = 0
  let firstMs = Number.POSITIVE_INFINITY
  async function* counted(): AsyncGenerator<Pin> {
    for await (const pins of readIpfsClusterSnapshot(snapshot!)) {
      for (const { expireAtMs } of pins) {
        if (expireAtMs === undefined) continue
        expiring++
        firstMs = Math.min(firstMs, expireAtMs)
      }
      yield* pins
    }
  }
  const count = await write(counted())
  // IPFS Cluster reuses one object when it decodes the pins of its log, so a pin can inherit the expiry of an earlier
  // one (see `state/pins/pin-codec.ts`).
  if (expiring > 0) {
    io.err(
      `Warning: ${expiring} pins expire, the first at ${new Date(firstMs).toISOString()}. IPFS Cluster may have given them the expiry ` +
        'of an earlier pin by mistake. To keep a pin, delete its expire_at from the file before you import it.\n'
    )
  }
  return count
}

/** Writes pins to standard output, or atomically to a file. @returns the number of pins */
async function writePins(pins: AsyncIterable<Pin>, path: string | undefined, io: CommandIo): Promise<number> {
  const { writePinLine } = await import('../state/import/pin-json.ts')
  let count = 0
  async function* chunks(): AsyncGenerator<string> {
    let text = ''
    for await (const pin of pins) {
      text += writePinLine(pin)
      count++
      if (text.length < CHUNK_CHARACTERS) continue
      yield text
      text = ''
    }
    if (text !== '') yield text
  }
  if (path !== undefined) await writeChunks(path, chunks())
  else {
    for await (const text of chunks()) {
      io.out(text)
      await io.drained?.()
    }
  }
  return count
}

async function writeChunks(path: string, chunks: AsyncIterable<string>): Promise<void> {
  const { nodeFileSystem, writeFileAtomically } = await import('@quorate/base/disk')
  async function* bytes(): AsyncGenerator<Uint8Array> {
    for await (const text of chunks) yield Buffer.from(text)
  }
  const [folder, name] = [dirname(path), basename(path)]
  try {
    await writeFileAtomically(nodeFileSystem, folder, name, bytes(), `${name}.partial`)
  } catch (error) {
    await rm(join(folder, `${name}.partial`), { force: true }).catch(() => undefined)
    if (errorCode(error) !== 'EACCES') throw error
    const advice = `Under sudo, let your own shell write the file: quorate-service state export > ${name}`
    throw new Error(`Cannot write ${path}: this user has no permission. ${advice}`, { cause: error })
  }
}

export interface ImportArguments {
  readonly folder: string
  /** The file to read, or undefined for standard input. */
  readonly file: string | undefined
  /** Overrides the minimum replication factor of all pins. 0 keeps the values in the file, and -1 means all peers. */
  readonly replicationMin: number
  readonly replicationMax: number
  /** The peers to which every pin is allocated. If empty, the allocations in the file are kept. */
  readonly allocations: readonly string[]
  /** Do not ask for confirmation. */
  readonly force: boolean
}

/**
 * Reads pins from a file and stages them in the data folder. The server commits them at its next start.
 *
 * @returns the exit code
 * @throws {SyntaxError} if an allocation is not a peer ID, because no peer would then store the pins
 */
export async function runStateImport(init: ImportArguments, io: CommandIo): Promise<number> {
  const { parsePeerId } = await import('@quorate/client/api')
  const allocations = init.allocations.map(parsePeerId)
  const { refuseForeignRaft } = await import('../node/data-folder/raft-folder.ts')
  const { readClientFile } = await import('../node/data-folder/client-file.ts')
  const { stagePins } = await import('../state/import/imported-pins.ts')
  const { isFormerTree, readPins } = await import('../state/import/pin-json.ts')
  const { reportOmissions } = await import('./import-omissions.ts')
  return await withLockedFolder(init.folder, io, async (config, questions) => {
    await refuseForeignRaft(config.consensus.raft.dataFolder)
    if ((await readClientFile(init.folder)) !== undefined) {
      throw new Error(
        'Cannot import pins here: this peer is a client, which does not store the pins of the cluster. Stop a server, and import them there'
      )
    }
    // The file is opened here and not by the stream. A stream would emit its error before anything listens, which would
    // crash the process.
    await using file = init.file === undefined ? undefined : await open(init.file)
    const what = 'The pins of the cluster will be replaced by those of the file when this peer is started.'
    if (!init.force && !(await questions.confirm(what))) return 0
    const source = file?.createReadStream({ highWaterMark: 256 * 1024 }) ?? io.stdin
    const pins = readPins(source as AsyncIterable<Uint8Array>, init.file ?? 'standard input')
    const keepingTreesPrivate = (pin: Pin): Pin => {
      if (!isFormerTree(pin)) return pin
      io.err(`${pin.cid} is imported privately, because its name "${pin.name}" may stand for a tree of files.\n`)
      return { ...pin, private: true }
    }
    async function* read(): AsyncGenerator<readonly Pin[]> {
      for await (const some of pins) yield some.map(keepingTreesPrivate)
    }
    const startMs = performance.now()
    // Pin timestamps are stored in whole seconds. The command waits until the current second is over, so that every pin
    // that a caller adds afterwards is newer than the import.
    const nextSecondMs = (Math.floor(Date.now() / 1000) + 1) * 1000
    const count = await stagePins(
      folderLayout(init.folder).imports,
      changed(read(), { ...init, allocations }),
      nextSecondMs - 1
    )
    const seconds = (performance.now() - startMs) / 1000
    await pause(Math.max(0, nextSecondMs - Date.now()))
    io.err(
      `${count} pins read in ${seconds.toFixed(1)} s. Start the peer to bring them into the cluster; its members stay as they are.\n`
    )
    const omitted = await reportOmissions(config, io)
    if (omitted === 0) return 0
    io.err(`The import is staged, but ${omitted} of its pins will not be imported as they are in the file\n`)
    return INCOMPLETE
  })
}

async function* changed(
  lists: AsyncIterable<readonly Pin[]>,
  { replicationMin, replicationMax, allocations }: ImportArguments
): AsyncGenerator<readonly Pin[]> {
  const changes: Partial<Pin> = {
    ...(replicationMin === 0 ? {} : { replicationFactorMin: replicationMin }),
    ...(replicationMax === 0 ? {} : { replicationFactorMax: replicationMax }),
    // A pin that is replicated to all peers has no allocations, so the empty list replaces the allocations in the file.
    ...(allocations.length > 0 || replicationMin === -1 ? { allocations } : {})
  }
  if (Object.keys(changes).length === 0) return yield* lists
  const { checkFactors } = await import('../state/pins/replication-factors.ts')
  for await (const pins of lists) {
    yield pins.map((pin) => {
      const { replicationFactorMin: min, replicationFactorMax: max } = { ...pin, ...changes }
      // The factors are validated only if an option changes them. Factors from the file are accepted as they are.
      if (replicationMin !== 0 || replicationMax !== 0) checkFactors(min, max)
      return { ...pin, ...changes }
    })
  }
}

/**
 * Moves the consensus data of a stopped peer to a backup folder, so that the peer starts with an empty state.
 */
export async function runStateCleanup(folder: string, force: boolean, io: CommandIo): Promise<void> {
  const { backUpData } = await import('../cluster/bootstrap/back-up-data.ts')
  const { readClientFile } = await import('../node/data-folder/client-file.ts')
  const { removeMembership } = await import('../node/data-folder/group-file.ts')
  await withLockedFolder(folder, io, async (config, questions) => {
    const what =
      'This peer will forget the pins, the names, the denied content and the members of its cluster. A backup is kept.'
    if (!force && !(await questions.confirm(what))) return
    const backup = await backUpData(config)
    await rm(folderLayout(folder).imports, { recursive: true, force: true })
    // The membership file is deleted last. If the command is interrupted earlier, the peer can still return to its
    // cluster.
    await removeMembership(folder)
    const isClient = (await readClientFile(folder).catch(() => undefined)) !== undefined
    io.err(
      `${backup === undefined ? 'There was nothing to clean up.' : `What was here is in ${backup}.`} ` +
        (isClient
          ? 'The peer stays a client. With --bootstrap, it joins the cluster of another peer. '
          : 'The peer begins with an empty pinset: alone, or with --bootstrap in the cluster of another peer. ') +
        'If it is still a member of its old cluster, it returns there.\n'
    )
    const { saveKeysOfBackup } = await import('../cluster/bootstrap/old-names.ts')
    const aboutKeys = backup === undefined ? undefined : await saveKeysOfBackup(backup)
    if (aboutKeys !== undefined) io.err(`${aboutKeys}\n`)
  })
}
