/**
 * Copies pins from Kubo into the embedded node, and verifies them by reading them back. Progress is not recorded
 * separately. The embedded node's own pins show what is done, so a run can be killed at any time and repeated.
 */

import { Deadline, each, errorMessage, type Logger } from '@quorate/base'
import type { EmbeddedSection } from '@quorate/config'
import { type IpfsBlock, type IpfsConnector, IpfsRequestError } from '@quorate/ipfs'
import { createEmbeddedConnector } from '@quorate/ipfs/embedded'
import { AddError, importCar } from '@quorate/ipfs/import'
import type { KuboReader } from '@quorate/ipfs/kubo-reader'
import { idOf } from '../../../pins/tracker/operation-store.ts'
import type { HeldPin } from './held-content.ts'

const CONCURRENT_PINS = 8
/**
 * Pinning fails after this long without progress. All blocks are stored before pinning begins, so a stall means that
 * Kubo did not send a block.
 */
const STALL_MS = 60_000

export interface CopyContentInit {
  /** The folder of the embedded node. */
  readonly folder: string
  readonly section: EmbeddedSection
  readonly held: ReadonlyMap<string, HeldPin>
  /**
   * Whether `held` is final, because the peer is stopped. The embedded node then unpins whatever else earlier runs have
   * copied, since the tracker would never remove those pins.
   */
  readonly isFinal: boolean
  readonly logger: Logger
  /**
   * Called when a pin has been processed.
   *
   * @param failure - the reason why the copy is incomplete, or undefined on success
   */
  readonly onPin: (pin: HeldPin, failure: string | undefined) => void
  readonly signal: AbortSignal
}

/**
 * Copies all pins in `held`.
 *
 * @throws {Error} if Kubo or the embedded node stops responding, or if the space runs out
 */
export async function copyContent(kubo: KuboReader, init: CopyContentInit): Promise<void> {
  const { folder, held, logger, signal } = init
  const { storageMaxBytes, disks } = init.section
  // The node runs without any network connection, so it reveals no content and does not need Kubo's ports.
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

/**
 * Copies one pin unless the node already has it intact.
 *
 * @returns the reason why the copy is incomplete, or undefined on success
 */
async function copyPin(
  kubo: KuboReader,
  node: IpfsConnector,
  { cid, mode, filesRoot, isPublic }: HeldPin,
  signal: AbortSignal
): Promise<string | undefined> {
  const verify = () => node.verifyPin!({ cid, mode }, { signal })
  const pinning = { mode, isPrivate: isPublic !== true }
  if ((await node.pinLsCid(cid, { signal })) !== undefined && (await verify()).isWhole) {
    // A run beside the running peer could not read the pinset, and has pinned everything privately.
    await node.pin(cid, { ...pinning, signal })
    return undefined
  }
  let broken: unknown
  async function* blocks(): AsyncGenerator<IpfsBlock> {
    async function* entries() {
      yield {
        type: 'file',
        path: `${cid}.car`,
        content: kubo.archive({ cid: filesRoot ?? cid, mode }, { signal })
      } as const
    }
    try {
      for await (const event of importCar(entries(), { wrapWithDirectory: false }, { signal }))
        if ('block' in event) yield event.block
    } catch (error) {
      // The error is kept and thrown later, because it would lose its class when passing through the node's thread.
      broken = error
    }
  }
  // The node verifies each block against its hash.
  const upload = await node.putBlocks(blocks(), { signal })
  try {
    if (broken !== undefined) throw broken
    using deadline = new Deadline(STALL_MS, signal, () => new IpfsRequestError('Kubo has not sent all of its blocks'))
    await node.pin(cid, { ...pinning, signal: deadline.signal, onProgress: () => deadline.resume() })
  } finally {
    upload.release()
  }
  const { isWhole, detail } = await verify()
  return isWhole ? undefined : detail
}
