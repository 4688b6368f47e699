/**
 * Finds the pins whose content a peer stores in Kubo on behalf of the cluster. They are read from the pin tracker's
 * database, which both servers and clients have. They include allocated pins, shards, pins in the trash, and copies
 * that are kept until their new holders have them.
 */

import { cp, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { retry } from '@quorate/base'
import type { ServiceConfig } from '@quorate/config'
import { EMPTY_FOLDER, type PinRoot } from '@quorate/ipfs'
import type { KuboReader } from '@quorate/ipfs/kubo-reader'
import { folderLayout } from '../../../node/data-folder/paths.ts'
import { idOf, OperationStore } from '../../../pins/tracker/operation-store.ts'
import { placeholderPin } from '../../../pins/tracker/reconcile.ts'

export interface HeldPin extends PinRoot {
  /**
   * True if the peer was still fetching or removing this pin, and Kubo has no pin for it. Missing blocks then do not
   * mean that a copy is lost.
   */
  readonly isPending?: boolean
  readonly isInTrash?: boolean
  /** True if the pin is known to be public. The running peer publishes any other pin that the pinset calls public. */
  readonly isPublic?: boolean
  /** Set if this pin only keeps Kubo's mutable files. It is their root, which is exported instead of `cid`. */
  readonly filesRoot?: string
}

export interface HeldContent {
  /** The pins that the peer stores for the cluster, keyed by `idOf(cid)`. */
  readonly held: ReadonlyMap<string, HeldPin>
  /** Kubo's other pins, which do not belong to the cluster. */
  readonly own: readonly (PinRoot & { readonly name: string })[]
}

export interface HeldContentInit {
  readonly config: ServiceConfig
  readonly isRunning: boolean
  /**
   * The pins that the pinset allocates to this peer, if the pinset is available. They are added because the tracker may
   * have missed or lost some.
   */
  readonly allocated: AsyncIterable<HeldPin> | readonly HeldPin[]
  readonly signal: AbortSignal
}

export async function readHeldContent(kubo: KuboReader, init: HeldContentInit): Promise<HeldContent> {
  const { signal } = init
  const held = await retry(() => readTracker(init), {
    signal,
    firstPauseMs: 100,
    longestPauseMs: 1000,
    timeoutMs: 30_000,
    isTemporary: () => init.isRunning
  })
  for await (const { cid, mode, isPublic } of init.allocated) {
    const known = held.get(idOf(cid))
    held.set(idOf(cid), known?.isInTrash ? known : { ...known, cid, mode, ...(isPublic && { isPublic }) })
  }
  const own: HeldContent['own'][number][] = []
  for await (const pin of kubo.pins({ signal })) {
    const known = held.get(idOf(pin.cid))
    if (known !== undefined) held.set(idOf(pin.cid), { ...known, mode: pin.mode, isPending: false })
    // `ipfs init` pins the empty folder.
    else if (pin.cid !== EMPTY_FOLDER) own.push(pin)
  }
  return { held, own }
}

/**
 * Reads the tracker's database. A running peer locks the database, so a copy of it is read in that case. The copy may
 * be outdated, which the final run with the stopped peer corrects.
 */
async function readTracker({ config, isRunning, signal }: HeldContentInit): Promise<Map<string, HeldPin>> {
  await using parts = new AsyncDisposableStack()
  let folder = folderLayout(config.folder).tracker
  if (isRunning) {
    const copy = await mkdtemp(join(tmpdir(), 'quorate-tracker-'))
    parts.defer(() => rm(copy, { recursive: true, force: true }))
    await cp(folder, copy, { recursive: true })
    folder = copy
  }
  const recoverIntervalMs = config.cluster.pinRecoverIntervalMs
  const store = await OperationStore.open(folder, {
    ...config.pinTracker.stateless,
    ...config.ipfsConnector,
    recoverIntervalMs
  })
  parts.defer(() => store.close())
  const held = new Map<string, HeldPin>()
  for await (const page of store.held(signal)) {
    const entries = await store.entries(page.map(({ id }) => id))
    for (const [at, { id }] of page.entries()) {
      const { operation } = entries[at]!
      const { cid, mode } = operation?.pin ?? placeholderPin(id)
      held.set(id, { cid, mode, isPending: operation !== undefined })
    }
  }
  for await (const page of store.kept(signal))
    for (const { id, mode } of page) held.set(id, { cid: placeholderPin(id).cid, mode, isInTrash: true })
  return held
}
