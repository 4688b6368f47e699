/**
 * Lists the stores in a data folder and the version of each store's format. `markers.ts` writes these versions into
 * marker files (`formats.json`) in each data folder, and `docs/reference/data-folder.md` shows the table.
 *
 * To introduce a new format, follow these rules:
 *
 * 1. Give it a version number higher than any that the store has ever had. The current version becomes a predecessor,
 *    and must stay readable.
 * 2. Write the new format only after the feature level of the cluster has risen (`state/feature-levels.ts`). Until then
 *    an operator may go back to the previous release.
 * 3. Record the new version in the marker before writing any data in the new format. Older releases then refuse the
 *    folder before they change anything.
 * 4. Add a folder in the new format to `test/e2e/folders/`.
 */

import { StartError } from '@quorate/config/errors'

export interface StoreFormat {
  /**
   * The marker file that records the version of this store. `ipfs/` has its own marker, because it is often on another
   * disk.
   */
  readonly marker: 'peer' | 'ipfs'
  /** The version that this release writes. */
  readonly version: number
  /** The earlier version that a store keeps until it first uses what is new in `version`. */
  readonly untilUsed?: number
  /** The earlier versions, oldest first, and how this release opens each of them. */
  readonly predecessors: readonly { readonly version: number; readonly opening: string }[]
}

export const storeFormats = {
  /** `service.json`, `identity.json` and `peerstore`. */
  config: { marker: 'peer', version: 1, predecessors: [] },
  /** `membership.json`, `client.json`, and the files in `raft/` that name the cluster and its members. */
  membership: { marker: 'peer', version: 1, predecessors: [] },
  /** The Raft log in `raft/`: its segments, its base and the hard state. */
  log: { marker: 'peer', version: 1, predecessors: [] },
  snapshots: { marker: 'peer', version: 1, predecessors: [{ version: 2, opening: 'read without its digest' }] },
  state: { marker: 'peer', version: 1, predecessors: [{ version: 2, opening: 'read without its digest' }] },
  import: { marker: 'peer', version: 1, predecessors: [] },
  services: { marker: 'peer', version: 1, predecessors: [] },
  tracker: { marker: 'peer', version: 2, predecessors: [{ version: 1, opening: 'its schedule is rebuilt' }] },
  gossip: { marker: 'peer', version: 1, predecessors: [] },
  libp2p: { marker: 'peer', version: 1, predecessors: [] },
  packs: { marker: 'ipfs', version: 2, predecessors: [{ version: 1, opening: 'moved from `ipfs/blocks/`' }] },
  index: {
    marker: 'ipfs',
    version: 3,
    untilUsed: 2,
    predecessors: [
      { version: 1, opening: 'moved from `ipfs/pins/`' },
      { version: 2, opening: 'read as it is, and kept until the first lease' }
    ]
  }
} as const satisfies Record<string, StoreFormat>

export type StoreName = keyof typeof storeFormats

/**
 * Returns the lowest version number above all that the store has ever had. This is not always `version + 1`, because
 * the state and the snapshots used version 2 before they used version 1.
 */
export function nextVersion(store: StoreName): number {
  const { version, predecessors }: StoreFormat = storeFormats[store]
  return Math.max(version, ...predecessors.map((earlier) => earlier.version)) + 1
}

/** Thrown when a data folder was written by a newer release, in a format that this release cannot read. */
export class NewerFormatError extends StartError {
  /** @param what - names the store or file, and says what is newer about it */
  constructor(what: string, options?: ErrorOptions) {
    super(
      `a newer release of Quorate has written this folder: ${what}. Nothing was changed. Use that release, or a later one`,
      options
    )
  }
}

/**
 * Checks that this release knows the given format version of a store.
 *
 * @throws {NewerFormatError} if the version is higher than any that this or an earlier release has used
 */
export function refuseNewerVersion(store: StoreName, version: number, path: string): void {
  const next = nextVersion(store)
  if (version < next) return
  throw new NewerFormatError(
    `${path} says that ${store} has format ${version}, and this release reads up to ${next - 1}`
  )
}
