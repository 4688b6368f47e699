/**
 * The stores of a data folder and the versions of their formats. `markers.ts` writes this table into each folder, and `docs/reference/data-folder.md` shows it.
 *
 * Rules for a new format:
 *
 * 1. It gets a number above all that its store has ever had, and the current version becomes a predecessor, which stays readable.
 * 2. It is written only after the feature level of the cluster has risen (`state/feature-levels.ts`). Until then an operator may go back to the
 *    previous release.
 * 3. The marker names it before the first byte of it is written. Older releases then refuse the folder before they change anything.
 * 4. A folder with it is added to `test/e2e/folders/`.
 */

import { StartError } from '@quorate/config/errors'

export interface StoreFormat {
  /** The marker that names the store. `ipfs/` has its own, because it is often on another disk. */
  readonly marker: 'peer' | 'ipfs'
  /** The version that this release writes. */
  readonly version: number
  /** The earlier versions, oldest first, and how this release opens each of them. */
  readonly predecessors: readonly { readonly version: number; readonly opening: string }[]
}

export const storeFormats = {
  /** `service.json`, `identity.json` and `peerstore`. */
  config: { marker: 'peer', version: 1, predecessors: [] },
  /** `membership.json`, `client.json`, and the files in `raft/` that name the cluster and its members. */
  membership: { marker: 'peer', version: 1, predecessors: [] },
  /** The segments, the base and the hard state in `raft/`. */
  log: { marker: 'peer', version: 1, predecessors: [] },
  snapshots: { marker: 'peer', version: 1, predecessors: [{ version: 2, opening: 'read without its digest' }] },
  state: { marker: 'peer', version: 1, predecessors: [{ version: 2, opening: 'read without its digest' }] },
  import: { marker: 'peer', version: 1, predecessors: [] },
  services: { marker: 'peer', version: 1, predecessors: [] },
  tracker: { marker: 'peer', version: 2, predecessors: [{ version: 1, opening: 'its schedule is rebuilt' }] },
  gossip: { marker: 'peer', version: 1, predecessors: [] },
  libp2p: { marker: 'peer', version: 1, predecessors: [] },
  packs: { marker: 'ipfs', version: 2, predecessors: [{ version: 1, opening: 'moved from `ipfs/blocks/`' }] },
  index: { marker: 'ipfs', version: 2, predecessors: [{ version: 1, opening: 'moved from `ipfs/pins/`' }] }
} as const satisfies Record<string, StoreFormat>

export type StoreName = keyof typeof storeFormats

/** The lowest number that a store has never had. It is not always `version + 1`, because state and snapshots had 2 before they had 1. */
export function nextVersion(store: StoreName): number {
  const { version, predecessors }: StoreFormat = storeFormats[store]
  return Math.max(version, ...predecessors.map((earlier) => earlier.version)) + 1
}

/** A newer release has written the folder. */
export class NewerFormatError extends StartError {
  /** @param what - the store or file, and what is newer about it */
  constructor(what: string, options?: ErrorOptions) {
    super(
      `a newer release of Quorate has written this folder: ${what}. Nothing was changed. Use that release, or a later one`,
      options
    )
  }
}

/** @throws {NewerFormatError} if no release up to this one has used the version */
export function refuseNewerVersion(store: StoreName, version: number, path: string): void {
  const next = nextVersion(store)
  if (version < next) return
  throw new NewerFormatError(
    `${path} says that ${store} has format ${version}, and this release reads up to ${next - 1}`
  )
}
