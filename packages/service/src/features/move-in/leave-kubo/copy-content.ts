/**
 * Copies pins from Kubo into the embedded node, and reads them back. It keeps no record: the pins of the node tell what is done, so a run can be killed
 * at any time and repeated.
 */

import { Deadline, each, errorMessage, type Logger } from '@quorate/base'
import type { EmbeddedSection } from '@quorate/config'
import { type IpfsBlock, type IpfsConnector, IpfsRequestError, type PinRoot } from '@quorate/ipfs'
import { createEmbeddedConnector } from '@quorate/ipfs/embedded'
import { AddError, importCar } from '@quorate/ipfs/import'
import type { KuboReader } from '@quorate/ipfs/kubo-reader'
import { idOf } from '../../../pins/tracker/operation-store.ts'
import type { HeldPin } from './held-content.ts'

const CONCURRENT_PINS = 8
/** All blocks of a pin are stored before it begins, so one that waits has a block that Kubo did not send. */
const STALL_MS = 60_000

export interface CopyContentInit {
  /** Of the embedded node. */
  readonly folder: string
  readonly section: EmbeddedSection
  readonly held: ReadonlyMap<string, HeldPin>
  /** Whether `held` is final. The node then gives up the other pins of earlier runs, because no tracker would ever remove them. */
  readonly isFinal: boolean
  readonly logger: Logger
  /** @param failure - why the node does not have the pin whole */
  readonly onPin: (pin: HeldPin, failure: string | undefined) => void
  readonly signal: AbortSignal
}

/** @throws {Error} if Kubo or the node stops answering, or the space is used up */
export async function copyContent(kubo: KuboReader, init: CopyContentInit): Promise<void> {
  const { folder, held, logger, signal } = init
  const { storageMaxBytes, disks } = init.section
  // It connects to no other node, so it reveals nothing, and needs none of Kubo's ports.
  const node = createEmbeddedConnector({
    folder,
    network: 'private',
    listenMultiaddrs: [],
    storageMaxBytes,
    disks,
    logger
  })
  await using parts = new AsyncDisposableStack()
  parts.defer(() => node.stop())
  await node.start()
  await each(held.values(), CONCURRENT_PINS, async (pin) => {
    const failure = await copyPin(kubo, node, pin, signal).catch((error: unknown) => {
      const isOfPin = error instanceof AddError || (error instanceof IpfsRequestError && error.code !== 'no-space')
      if (!isOfPin) throw error
      return errorMessage(error)
    })
    init.onPin(pin, failure)
  })
  if (!init.isFinal) return
  const stale: string[] = []
  for await (const { cid } of node.pinLs({ signal })) if (!held.has(idOf(cid))) stale.push(cid)
  await each(stale, CONCURRENT_PINS, (cid) => node.unpin(cid, { signal }))
}

/** @returns why the copy is not whole */
async function copyPin(
  kubo: KuboReader,
  node: IpfsConnector,
  { cid, mode }: PinRoot,
  signal: AbortSignal
): Promise<string | undefined> {
  const verify = () => node.verifyPin!({ cid, mode }, { signal })
  if ((await node.pinLsCid(cid, { signal })) !== undefined && (await verify()).isWhole) return undefined
  let broken: unknown
  async function* blocks(): AsyncGenerator<IpfsBlock> {
    async function* entries() {
      yield { type: 'file', path: `${cid}.car`, content: kubo.archive({ cid, mode }, { signal }) } as const
    }
    try {
      for await (const event of importCar(entries(), { wrapWithDirectory: false }, { signal }))
        if ('block' in event) yield event.block
    } catch (error) {
      // An error would lose its class on the way through the thread of the node.
      broken = error
    }
  }
  // The node compares each block with its hash.
  const upload = await node.putBlocks(blocks(), { signal })
  try {
    if (broken !== undefined) throw broken
    using deadline = new Deadline(STALL_MS, signal, () => new IpfsRequestError('Kubo has not sent all of its blocks'))
    await node.pin(cid, { mode, signal: deadline.signal, onProgress: () => deadline.resume() })
  } finally {
    upload.release()
  }
  const { isWhole, detail } = await verify()
  return isWhole ? undefined : detail
}
