/**
 * Runs a daemon from start to shutdown. The `daemon` command calls `runDaemon` and exits with its result. This file
 * locks and prepares the data folder, and `run-node.ts` then starts the node in four steps. If a server learns that its
 * data is outdated or incomplete, it repeats those steps without that data, while the listeners stay open.
 */

import { randomBytes } from 'node:crypto'
import { errorMessage, type Logger, returnMemoryWhenIdle } from '@quorate/base'
import { keepReserve } from '@quorate/base/disk'
import { KUBO_VARIABLE, type RunDaemonOptions, requireConfig, type ServiceConfig, warningsOf } from '@quorate/config'
import { ConfigError, StartError } from '@quorate/config/errors'
import { openApiWarning } from '@quorate/http'
import { dropPreparedThread } from '@quorate/ipfs/thread'
import { isIdentityUnfinished } from '../cluster/bootstrap/new-identity.ts'
import { isCutShort } from '../cluster/bootstrap/recover.ts'
import { withFormerNodes } from '../cluster/bootstrap/rejoin.ts'
import { prepareAgentFolder } from '../node/data-folder/agent-folder.ts'
import { loadIdentity } from '../node/data-folder/identity.ts'
import { roleIn, saveLastStart } from '../node/data-folder/last-start.ts'
import { lockDataFolder } from '../node/data-folder/markers.ts'
import { describeIpfsNode } from '../node/data-folder/new-document.ts'
import { foreignFileAdvice } from '../node/data-folder/ownership.ts'
import { closeStores } from '../node/data-folder/permissions.ts'
import { refuseForeignRaft } from '../node/data-folder/raft-folder.ts'
import { LogFollowers } from '../node/telemetry/log-followers.ts'
import { createLogging, logFormat } from '../node/telemetry/logger.ts'
import { packageVersion } from '../node/version.ts'
import { Endpoints } from './listeners/endpoints.ts'
import { prepareDataFolder } from './migrations/prepare.ts'
import { ReloadedDisks } from './node/reloaded-disks.ts'
import { openDevFolder } from './process/dev-folder.ts'
import { overriddenKeys } from './process/overridden-keys.ts'
import { writePidFile } from './process/pid-file.ts'
import { readConfig } from './process/read-config.ts'
import { hookSignals, SighupHandler } from './process/signals.ts'
import { isJournal, notifySystemd } from './process/systemd.ts'
import { runNode } from './run-node.ts'

/**
 * Runs a daemon until it is told to stop, is removed from its cluster, or cannot continue.
 *
 * @returns the exit code: 0 after an orderly shutdown, including that of a removed peer, and 1 otherwise
 */
export async function runDaemon(given: RunDaemonOptions): Promise<number> {
  let options = given
  const followers = new LogFollowers()
  const { logger } = createLogging({
    levels: options.loglevel,
    format: options.logJson === true ? 'json' : logFormat(process.env),
    hasPriorities: isJournal(process.env),
    onRecord: followers.publish,
    isFollowed: followers.isFollowed
  })
  const log = logger('service')
  const stopping = new AbortController()
  const unhook = hookSignals(stopping, options.reloadOnHangup ? ['SIGINT', 'SIGTERM'] : ['SIGINT', 'SIGTERM', 'SIGHUP'])
  const hangups = new SighupHandler()
  const reloadSignals = options.reloadOnHangup ? ['SIGHUP', 'SIGUSR2'] : ['SIGUSR2']
  for (const name of reloadSignals) process.on(name, hangups.receive)
  const stopReturning = returnMemoryWhenIdle()
  let lock: { release(): void } | undefined
  let stores: readonly string[] = []
  try {
    for (const warning of options.warnings ?? []) logger('config').warn(warning)
    using dev = options.dev === true ? await openDevFolder() : undefined
    if (dev !== undefined) options = { ...options, folder: dev.path }
    const secret = dev && prepareDevEnvironment(logger('config'))
    const isNew =
      options.createFolder &&
      (await prepareAgentFolder(
        options.folder,
        { ...process.env, ...secret },
        options.names?.['data-dir'],
        options.settings
      ))
    if (!options.createFolder) await requireConfig(options.folder)
    lock = await lockDataFolder(options.folder)
    // The PID file is written after the folder is locked, so that a second start cannot overwrite the file of a running
    // node.
    await using _pidFile =
      options.pidFile === undefined
        ? undefined
        : await writePidFile(options.pidFile, options.names?.['pid-file'] ?? '--pid-file')
    const configured = await readConfig(options, stopping.signal)
    const diskList = configured.ipfsConnector.kind === 'embedded' ? configured.ipfsConnector.disks : []
    stores = [configured.consensus.raft.dataFolder, ...diskList.map(({ folder }) => folder)]
    if (configured.ipfsConnector.kind === 'ipfshttp') dropPreparedThread()
    const config = options.rejoin === true ? await withFormerNodes(configured) : configured
    logConfig(config, isNew, logger('config'))
    if (await isIdentityUnfinished(options.folder))
      throw new StartError('`quorate-service init --new-identity` was interrupted: run it again to finish it')
    const identity = await loadIdentity(options.folder, process.env)
    await refuseUnusableRaft(config, options.folder)
    const version = packageVersion()
    log.info({ version, peer: identity.peerId.toString(), folder: options.folder }, 'starting the peer')
    await prepareDataFolder(config, log, stopping.signal)
    await closeStores(options.folder, config.consensus.raft.dataFolder, log)
    const overrides = await overriddenKeys(options, process.env)
    // A failed write is only logged, because a node must be able to start on a full disk.
    await saveLastStart(config, options.flags, identity.peerId.toString(), overrides).catch((error: unknown) =>
      log.warn(`cannot write last-start.json: ${errorMessage(error)}`)
    )
    await using _reserve = keepReserve(options.folder, log, stopping.signal)

    await using endpoints = new Endpoints({ config, id: identity.peerId.toString(), version, logger })
    await endpoints.policy.load((await roleIn(options.folder)) !== undefined)
    const open = openApiWarning(endpoints.policy.api)
    if (open !== undefined) logger('config').warn(`${open.message}. To stop this, ${open.advice}`)
    await using systemd = notifySystemd(process.env, () => endpoints.healthProblem(), log)
    const { privateKey } = identity
    const disks = new ReloadedDisks()
    const daemon = { config, options, privateKey, version, endpoints, logger, followers, stopping, hangups, disks }
    let lost: string | undefined
    for (;;) {
      const outcome = await runNode(daemon, lost, systemd?.ready)
      if ('exitCode' in outcome) return outcome.exitCode
      lost = outcome.lost
    }
  } catch (error) {
    if (stopping.signal.aborted) return 0
    logFailure(error, log)
    const advice = await foreignFileAdvice(options.folder, stores)
    if (advice !== undefined) log.error(advice)
    return 1
  } finally {
    lock?.release()
    stopReturning()
    for (const name of reloadSignals) process.off(name, hangups.receive)
    unhook()
  }
}

/**
 * Removes the Kubo address from the environment of a `-dev` node, and chooses its cluster secret.
 *
 * @returns the variables to add when the node's configuration is created
 */
function prepareDevEnvironment(log: Logger): NodeJS.ProcessEnv {
  // A node that discards its data must not pin and unpin in a Kubo daemon whose data is permanent.
  if (process.env[KUBO_VARIABLE] !== undefined) {
    log.warn(`the environment variable ${KUBO_VARIABLE} is ignored: -dev uses the embedded IPFS node`)
    delete process.env[KUBO_VARIABLE]
  }
  return { CLUSTER_SECRET: process.env.CLUSTER_SECRET || randomBytes(32).toString('hex') }
}

function logConfig(config: ServiceConfig, isNew: boolean, log: Logger): void {
  for (const line of isNew ? describeIpfsNode(config) : []) log.info(line)
  for (const warning of warningsOf(config)) log.warn(warning)
}

async function refuseUnusableRaft(config: ServiceConfig, folder: string): Promise<void> {
  await refuseForeignRaft(config.consensus.raft.dataFolder)
  if (await isCutShort(folder)) {
    throw new StartError('a recovery of the cluster was interrupted: run `quorate-service recover` again to finish it')
  }
}

function logFailure(error: unknown, log: Logger): void {
  const message = `the peer cannot run: ${errorMessage(error)}`
  // The logger escapes line breaks. A list of invalid keys is therefore logged line by line, to keep it readable.
  for (const line of error instanceof ConfigError ? message.split('\n') : [message]) log.error(line)
  if (!(error instanceof StartError) && error instanceof Error) log.debug({ stack: error.stack }, 'stack of the error')
}
