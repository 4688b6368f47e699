/**
 * Implements `quorate-service migrate leave-kubo`, which replaces this peer's Kubo daemon with the embedded IPFS node.
 *
 * The exit code is 0 if the peer has switched, 2 if the content was copied but the peer must be stopped to complete the
 * switch, and 1 otherwise.
 */

import { setMaxListeners } from 'node:events'
import { mkdir, rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { errorMessage } from '@quorate/base'
import { exists, replaceFile } from '@quorate/base/disk'
import { errorInLines } from '@quorate/base/printable'
import { applySettings, editJson, kuboAddressFile, LEFT_KUBO, leavingKuboFile, requireConfig } from '@quorate/config'
import { authorizationOf, IpfsUnavailableError } from '@quorate/ipfs'
import { KuboReader } from '@quorate/ipfs/kubo-reader'
import { saveConfig } from '../../../node/data-folder/config-file.ts'
import { readOwnConfig } from '../../../node/data-folder/edit-config.ts'
import { writeMarker } from '../../../node/data-folder/markers.ts'
import { refuseOthersFolder } from '../../../node/data-folder/ownership.ts'
import { folderLayout, homeFolder } from '../../../node/data-folder/paths.ts'
import { createLogging } from '../../../node/telemetry/logger.ts'
import { loadCommandConfig, lockUnlessRunning } from '../../../node/terminal/command-config.ts'
import { type CommandIo, Questions } from '../../../node/terminal/io.ts'
import { idOf } from '../../../pins/tracker/operation-store.ts'
import { refuseNewerStores } from '../../../state/store/stored-versions.ts'
import { copyContent } from './copy-content.ts'
import { takeDenylists } from './kubo-denylists.ts'
import { keeperOf, saveKuboFiles } from './kubo-files.ts'
import { saveKuboNames } from './kubo-names.ts'
import { portOf } from './new-config.ts'
import { describePlan, makePlan, type Plan, type PlanInit } from './plan.ts'

const PROGRESS_INTERVAL_MS = 2000
const PRIVATE = { mode: 0o600 }

export interface LeaveKuboArguments extends Pick<PlanInit, 'disks' | 'settings' | 'skipNames' | 'skipFiles'> {
  readonly folder: string
  readonly kuboRepo: string | undefined
  readonly skipSpaceCheck: boolean
  readonly dryRun: boolean
  readonly yes: boolean
}

const oldConfigIn = (folder: string): string => join(folder, 'service.kubo.json')

export async function runLeaveKubo(args: LeaveKuboArguments, io: CommandIo): Promise<number> {
  const { folder, kuboRepo, settings = [] } = args
  await requireConfig(folder)
  if (!args.dryRun) await refuseOthersFolder(folder)
  using parts = new DisposableStack()
  const isRunning = parts.use(await lockUnlessRunning(folder)) === undefined
  // The variables of the embedded node are meant for the new configuration. They are left out here so that they are not
  // reported as ignored.
  const others = Object.entries(io.env).filter(([name]) => !name.startsWith('CLUSTER_EMBEDDED_'))
  const config = await loadCommandConfig(folder, { ...io, env: Object.fromEntries(others) })
  await refuseNewerStores(config)
  const connector = config.ipfsConnector
  if (connector.kind === 'embedded') {
    // An earlier run may have been interrupted just before its last step, which is completed here.
    if (!args.dryRun && (await exists(leavingKuboFile(folder)))) await rm(kuboAddressFile(folder), { force: true })
    io.out('This peer is configured for the embedded IPFS node already.\n')
    if (settings.length > 0 && applySettings((await readOwnConfig(folder)).document, settings).length > 0)
      throw new Error('its configuration was not changed. Use `quorate-service config set`')
    return 0
  }
  const address = connector.nodeMultiaddress
  const setting = 'ipfs_connector.ipfshttp.node_auth_secret'
  const reader = new KuboReader(address, { authorization: authorizationOf(connector.nodeAuthSecret), setting })
  const kubo = parts.adopt(reader, () => reader.close())
  const { signal } = parts.adopt(new AbortController(), (ended) => ended.abort())
  setMaxListeners(0, signal)
  const folders = [resolve(kuboRepo ?? (io.env.IPFS_PATH || join(homeFolder(io.env), '.ipfs')))]
  const disks = args.disks.map((disk) => resolve(disk))
  const init: PlanInit = { ...args, config, address, env: io.env, isRunning, folders, disks, signal }
  const plan = await makePlan(kubo, init).catch((cause: unknown) => {
    if (!(cause instanceof IpfsUnavailableError)) throw cause
    throw new Error(`${errorMessage(cause)}. Kubo must run until this peer has switched`, { cause })
  })
  io.out(`${describePlan(plan, init)}\n`)
  if (plan.node.repoBytes > plan.roomBytes && !args.skipSpaceCheck) {
    throw new Error(
      'there may be too little room. Free space, or add --set ipfs_connector.embedded.storage_max=SIZE, or name other disks with --disks. ' +
        "If much of Kubo's repository is garbage or its own, add --skip-space-check"
    )
  }
  if (args.dryRun) {
    io.err('This was a dry run. Nothing was changed.\n')
    return 0
  }
  const question = isRunning ? 'The peer is running, so this only copies.' : 'This copies, and then switches.'
  if (!args.yes && !(await parts.use(new Questions(io)).confirm(question))) {
    io.err('Nothing was changed.\n')
    return 1
  }
  await copy(kubo, plan, init, io)
  const { stayOnce } = folderLayout(folder)
  if (isRunning) {
    // The file is written whatever the configuration says, because the peer may have been started with `--leave`.
    await replaceFile(stayOnce, '', PRIVATE)
    io.out(
      'The content is copied, and the peer still uses Kubo. Stop the peer, leave Kubo running, and run this again to switch.\n'
    )
    return 2
  }
  await rm(stayOnce, { force: true })
  await switchOver(plan, init)
  io.out(describeNextSteps(plan))
  return 0
}

/** Copies the content into the embedded node. @throws {Error} if any copy that Kubo should have could not be copied */
async function copy(kubo: KuboReader, plan: Plan, init: PlanInit, io: CommandIo): Promise<void> {
  const { config, isRunning, signal } = init
  const { section, filesRoot } = plan
  const held = new Map(plan.held)
  if (filesRoot !== undefined) {
    const cid = keeperOf(filesRoot)
    held.set(idOf(cid), { cid, mode: 'recursive', filesRoot })
  }
  const folder = folderLayout(config.folder).ipfs
  await mkdir(folder, { recursive: true })
  // An environment variable selects Kubo only while the embedded node has no blocks. This marker file keeps the
  // variable in effect during the copy.
  if (config.replacingKubo !== undefined) await replaceFile(leavingKuboFile(config.folder), 'copying\n', PRIVATE)
  await writeMarker(config.folder, 'ipfs')
  const logger = createLogging({ levels: 'warn', format: 'text' }).logger('ipfs')
  let [done, failed] = [0, 0]
  let filesFailure: string | undefined
  const timer = setInterval(() => io.err(`copying and verifying: ${done} of ${held.size} pins\n`), PROGRESS_INTERVAL_MS)
  const onPin: Parameters<typeof copyContent>[1]['onPin'] = ({ cid, isPending, filesRoot }, failure) => {
    done++
    if (filesRoot !== undefined) filesFailure = failure
    if (failure === undefined || filesRoot !== undefined) return
    if (!isPending) failed++
    io.out(`${cid}: ${isPending ? 'Kubo had no whole copy of this yet, so the peer keeps trying' : failure}\n`)
  }
  try {
    await copyContent(kubo, { folder, section, held, isFinal: !isRunning, logger, onPin, signal })
  } catch (cause) {
    throw errorInLines(
      (text) => new Error(text, { cause }),
      [errorMessage(cause), 'Nothing is switched. The next run continues the copy.']
    )
  } finally {
    clearInterval(timer)
  }
  if (failed === 0 && filesFailure !== undefined)
    throw new Error(
      `Nothing is switched, because Kubo's mutable files cannot be copied whole: ${filesFailure}. \`ipfs files cp\` does not fetch what it links. ` +
        `Fetch the rest with \`ipfs refs -r ${filesRoot}\`, or remove those files, or add --skip-files. Then run this again.`
    )
  if (failed === 0) return
  throw new Error(
    `Nothing is switched, because ${failed} of ${plan.held.size} pins cannot be copied whole. While the peer runs with Kubo, add their content again, ` +
      'or repair it with `ipfs repo verify --heal` and `quorate-ctl recover`, or remove them. Then run this again.'
  )
}

/**
 * Switches the peer to the embedded node. A single write makes the switch, and everything that the switch depends on is
 * written before it. That write is `service.json` if the file selects Kubo, and the marker file if an environment
 * variable does.
 */
async function switchOver(plan: Plan, { config }: PlanInit): Promise<void> {
  const { text, back, document, node, filesRoot, denylists, next } = plan
  const { folder } = config
  await takeDenylists(denylists, next, createLogging({ levels: 'warn', format: 'text' }).logger('service'))
  const noteLeft = () => replaceFile(leavingKuboFile(folder), LEFT_KUBO, PRIVATE)
  // An interrupted run may already have saved the old configuration and written the new one. The saved file must then
  // not be overwritten.
  const isSaved = editJson(text, document, '  ') === text && (await exists(oldConfigIn(folder)))
  if (!isSaved) await replaceFile(oldConfigIn(folder), editJson(text, back, '  '), PRIVATE)
  await saveKuboNames(folder, node.names)
  await saveKuboFiles(folder, filesRoot, next.cluster.peername)
  if (config.replacingKubo === undefined) await noteLeft()
  await saveConfig(folder, document)
  await noteLeft()
  await rm(kuboAddressFile(folder), { force: true })
}

function describeNextSteps({ node, filesRoot, next, section }: Plan): string {
  const added = [...(node.names.length === 0 ? [] : ['the names']), ...(filesRoot === undefined ? [] : ['the files'])]
  const { Swarm, Gateway } = node.config.Addresses
  const own = [...section.listenMultiaddress, ...(next.api.gateway?.httpListenMultiaddress ?? [])].map(portOf)
  const ports = [...new Set([...Swarm, ...Gateway].map(portOf))].filter((port) => port && own.includes(port))
  return [
    'The content is copied and verified, and the peer uses the embedded IPFS node from its next start.',
    `1. Stop Kubo, and keep it from starting again${ports.length === 0 ? '' : `: the peer needs its ports (${ports.join(', ')})`}.`,
    `2. Start the peer${added.length === 0 ? '' : `, which then adds ${added.join(' and ')} to the cluster`}.`,
    '3. Check it with `quorate-ctl doctor`, before you switch the next peer.',
    `To go back, stop the peer, copy ${oldConfigIn(next.folder)} to service.json, and start Kubo and the peer.\n`
  ].join('\n')
}
