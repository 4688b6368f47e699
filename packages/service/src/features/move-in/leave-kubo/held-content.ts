/**
 * Finds the pins whose content a peer has in Kubo for the cluster. The tracker knows them on servers and clients: allocated pins, shards, the trash, and
 * copies that wait for their new holders.
 */

import { cp, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { retry } from '@quorate/base'
import type { ServiceConfig } from '@quorate/config'
import type { PinRoot } from '@quorate/ipfs'
import type { KuboReader } from '@quorate/ipfs/kubo-reader'
import { folderLayout } from '../../../node/data-folder/paths.ts'
import { idOf, OperationStore } from '../../../pins/tracker/operation-store.ts'
import { placeholderPin } from '../../../pins/tracker/reconcile.ts'

/** `ipfs init` pins it, and publishes it as `self`. */
export const EMPTY_FOLDER = 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn'

export interface HeldPin extends PinRoot {
  /** The peer was still fetching or removing it, and Kubo has no pin of it. So no copy is lost if blocks are missing. */
  readonly isPending?: boolean
  readonly isInTrash?: boolean
}

export interface HeldContent {
  /** By `idOf`. */
  readonly held: ReadonlyMap<string, HeldPin>
  /** The pins of Kubo that this peer does not hold for the cluster. */
  readonly own: readonly (PinRoot & { readonly name: string })[]
}

export interface HeldContentInit {
  readonly config: ServiceConfig
  readonly isRunning: boolean
  /** The pins that are allocated to this peer, if it has the pinset. The tracker may have missed or lost some. */
  readonly allocated: AsyncIterable<PinRoot> | readonly PinRoot[]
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
  for await (const { cid, mode } of init.allocated) {
    const known = held.get(idOf(cid))
    held.set(idOf(cid), known?.isInTrash ? known : { ...known, cid, mode })
  }
  const own: HeldContent['own'][number][] = []
  for await (const pin of kubo.pins({ signal })) {
    const known = held.get(idOf(pin.cid))
    if (known !== undefined) held.set(idOf(pin.cid), { ...known, mode: pin.mode, isPending: false })
    else if (pin.cid !== EMPTY_FOLDER) own.push(pin)
  }
  return { held, own }
}

/** A running peer locks the database, so a copy is read. It may be outdated, which the run with the stopped peer corrects. */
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
