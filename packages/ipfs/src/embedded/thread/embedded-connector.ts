/**
 * Implements `IpfsConnector` for the embedded IPFS node. The connector runs on the main thread, and forwards its
 * methods to the node's worker thread as the calls in `calls.ts`.
 */

import { randomUUID } from 'node:crypto'
import { type AbortOptions, BoundedMap, errorMessage, type Logger, type WorkerStatus } from '@quorate/base'
import type {
  BlockStream,
  EmbeddedFeatures,
  IpfsConnector,
  PutBlocksOptions,
  StoredReadOptions
} from '../../connector.ts'
import { adoptBlock } from '../../dag/block-buffers.ts'
import { blockKey, multihashKey, packCid } from '../../dag/cids.ts'
import { assertMayUnpin, type ConnectorLimits, DEFAULT_LIMITS } from '../../limits.ts'
import type { PinMode, PinRoot } from '../../types.ts'
import type { EmbeddedNodeInit } from '../init.ts'
import { batchesOf, joinBlocks } from '../receiving/block-batches.ts'
import { type Calls, directCalls } from './calls.ts'
import type { ArgumentsOf } from './channel.ts'
import { NodeThread } from './node-thread.ts'

export { readNodeId, renewNodeKey } from '../identity.ts'

export interface EmbeddedConnectorInit extends EmbeddedNodeInit {
  readonly logger: Logger
  readonly limits?: Partial<ConnectorLimits>
}

/**
 * Timeout for listing the node's background work. It is short because operators need this list most when the node
 * hangs.
 */
const WORKERS_TIMEOUT_MS = 5000

/** The node ends `pinSmall` by itself well before this time, unless it hangs. */
const SMALL_PINS_TIMEOUT_MS = 10_000

/** Maximum number of roots that `spare` remembers. */
const MAX_SPARED = 50_000

/**
 * Decodes the letters with which the worker responds to `pinLsMany`. Any other letter means that the CID is not pinned.
 */
const modeLetters: { readonly [letter: string]: PinMode | undefined } = { r: 'recursive', d: 'direct' }

/**
 * Creates the connector for the embedded node. Its `start` resolves once the node is listening, which takes up to a
 * second. If the node cannot start, for example because its folder or address is in use, `start` rejects with
 * `IpfsUnavailableError`, and the connector keeps retrying until `stop` is called.
 */
export function createEmbeddedConnector({ logger, limits: given, ...init }: EmbeddedConnectorInit): IpfsConnector {
  const limits = { ...DEFAULT_LIMITS, ...given }
  const thread = new NodeThread(init, logger, limits.ipfsRequestTimeoutMs)
  const direct = directMethods(thread)
  const spared = new BoundedMap<string, PinRoot>(MAX_SPARED)
  const connector: IpfsConnector & EmbeddedFeatures = {
    ...direct,
    network: direct,
    privacy: direct,
    get embedded() {
      return connector
    },
    sizes: {
      get: (pins, options) => thread.ask('sizes', [pins], options),
      largest: (query, options) => thread.ask('largest', [query], options)
    },
    start: () => thread.start(),
    stop: () => thread.stop(),
    run: () => thread.run(),
    announceStatus: () => thread.announceStatus,
    setEmbedder(embedder) {
      thread.embedder = embedder
    },
    pin: (cid, { signal, onProgress, ...options }) => thread.call('pin', [cid, options], { signal, onProgress }),
    pinSmall: (cids, options) =>
      thread.ask('pinSmall', [cids, options?.arePrivate ?? []], options, SMALL_PINS_TIMEOUT_MS),
    leases: {
      request: ({ blocks, ...request }, options) =>
        thread.ask('requestLeases', [{ ...request, batches: joinBlocks(blocks) }], options),
      list: (cids, options) => thread.ask('listLeases', [cids], options),
      end: (ends, options) => thread.ask('endLeases', [ends], options)
    },
    async unpin(cid, options) {
      assertMayUnpin(limits)
      await thread.ask('unpin', [cid], options, limits.unpinTimeoutMs)
    },
    pinLs: (options) => thread.read('pinLs', [], options),
    async pinLsMany(cids, options) {
      if (cids.length === 0) return []
      // The request and the response are each one string, because `postMessage` takes several times as long to copy a
      // long array.
      return Array.from(await thread.ask('pinLsMany', [cids.join(' ')], options), (letter) => modeLetters[letter])
    },
    verifyPin: ({ cid, mode, isVersion, continues }, options) =>
      thread.call('verifyPin', [{ cid, mode, isVersion, continues }], { signal: options?.signal }),
    async findNear(cids, options) {
      if (cids.length === 0) return []
      const near = await thread.ask('findNear', [cids.join(' ')], options)
      return near === '' ? [] : near.split(' ')
    },
    putBlocks: (blocks, options) => putBlocks(thread, blocks, options),
    getBlock: (cid, options) =>
      thread.ask('getBlock', [cid, options?.isLocal === true, options?.privacy], options).then(adoptBlock),
    async openFetch({ cid: root }, origins) {
      const id = randomUUID()
      // This call cannot be aborted, because an abort could leave a fetch open in the node that nobody would release.
      // The node responds immediately anyway.
      await thread.call('openFetch', [id, root, origins])
      return {
        getBlock: (cid, options) => thread.ask('fetchBlock', [id, cid], options),
        // Nothing needs to be done, because the node protects each block from the moment it is requested.
        keep: async () => undefined,
        release: () => void thread.call('endFetch', [id]).catch(() => undefined)
      }
    },
    hasStored: (cid, options) => thread.packs.has(blockKey(cid), options?.signal, onlyPublic(options)),
    readStored: (cids, options) => thread.packs.read(cids.map(blockKey), options?.signal, onlyPublic(options)),
    async *readFrom(node, cids, options) {
      for await (const { at, bytes } of thread.read(
        'readFrom',
        [node, cids.map(packCid), onlyPublic(options)],
        options
      ))
        yield { at, bytes: adoptBlock(bytes) }
    },
    cat: (cid, options) => thread.read('cat', [cid], options),
    repoGc: (options) =>
      thread.read(
        'repoGc',
        [options?.collectUnknown === true, options?.isForSpace !== true],
        options,
        limits.repogcTimeoutMs
      ),
    removeBlocks: (cids, options) => thread.ask('removeBlocks', [cids], options, limits.repogcTimeoutMs),
    discard: (content, options) =>
      thread.call('discard', [{ ...content, spared: [...content.spared, ...spared.values()] }], {
        signal: options?.signal
      }),
    spare: (root) => void spared.set(`${root.mode} ${root.cid}`, root),
    wipe: (blocks, { isComplete, signal }) => thread.call('wipe', [isComplete], { signal, upload: keysOf(blocks) }),
    async openSearch(block) {
      const id = randomUUID()
      await thread.call('openSearch', [id, block])
      return {
        among: (roots, options) => thread.call('searchAmong', [id, roots], { signal: options?.signal }),
        [Symbol.asyncDispose]: () => thread.call('endSearch', [id]).catch(() => undefined)
      }
    },
    listBlocks: (options) => thread.read('listBlocks', [], options),
    setDisks: (disks, options) => thread.setDisks(disks, options),
    setNetwork: (network) => thread.setNetwork(network),
    setDenyList: (list) => thread.setDenyList(list.data),
    workers: (options) => workers(thread, options),
    connectSwarm: (addresses, options) => thread.connectSwarm(addresses, options)
  }
  return connector
}

const onlyPublic = (options: StoredReadOptions | undefined): boolean => options?.privacy === 'only-public'

type DirectMethods = {
  [Name in keyof typeof directCalls]: (
    ...args: [...ArgumentsOf<Calls[Name]>, options?: AbortOptions]
  ) => ReturnType<Calls[Name]>
}

function directMethods(thread: NodeThread): DirectMethods {
  const methods = Object.entries(directCalls).map(([name, row]) => {
    const count = row.length - 1
    return [name, (...args: never[]) => thread.ask(name as keyof Calls, args.slice(0, count) as never, args[count])]
  })
  return Object.fromEntries(methods)
}

async function putBlocks(
  thread: NodeThread,
  blocks: BlockStream,
  options?: PutBlocksOptions
): Promise<{ release(): void }> {
  if (thread.switching !== undefined) await thread.switched(options?.signal)
  const { caller } = thread
  const { copyTo, whenFull, isPublic, signal } = options ?? {}
  const { id, result } = caller.call('putBlocks', [{ copyTo, whenFull, isPublic }], {
    signal,
    upload: batchesOf(blocks)
  })
  const release = () => caller.tell('release', [id])
  try {
    await result
  } catch (error) {
    // Release the blocks, because the worker may have stored them all before it received the abort.
    release()
    throw error
  }
  return { release }
}

/** Converts multihashes to strings, because `postMessage` would copy the whole underlying buffer of each multihash. */
async function* keysOf(pages: AsyncIterable<readonly Uint8Array[]>): AsyncGenerator<string> {
  for await (const page of pages) for (const multihash of page) yield multihashKey(multihash)
}

async function workers(thread: NodeThread, options?: AbortOptions): Promise<readonly WorkerStatus[]> {
  try {
    return await thread.ask('workers', [], options, WORKERS_TIMEOUT_MS)
  } catch (error) {
    options?.signal?.throwIfAborted()
    const names = ['scrub', 'collection', 'index', 'tables', 'sizes', 'announcing']
    return names.map((name) => ({ name, state: 'unknown', detail: errorMessage(error) }))
  }
}
