/**
 * The embedded node gives strangers only *public* blocks. A block becomes public with a public pin or upload, and is
 * private again after a garbage collection at which no public pin reaches it (decision 0108).
 */

import type { AbortOptions } from '@quorate/base'
import type { CidString } from '../types.ts'

/**
 * What a node knows about a block, in the order of precedence among several nodes. A `foreign` block came from a
 * stranger for a read, so it is no secret, although nobody has published it. A block stays `private` if it is lost.
 */
export const visibilities = ['public', 'foreign', 'private', 'absent'] as const
export type Visibility = (typeof visibilities)[number]

export interface PinPrivacy {
  /** If true, the pin makes no block public, and only the sources are asked for its blocks. @default false */
  readonly isPrivate?: boolean | undefined
  /** True if strangers may be asked for the blocks of this private pin, because its content comes from elsewhere. */
  readonly isForeign?: boolean | undefined
}

/**
 * - `only-public`: a local read treats a block that is not public as missing. Kubo has only public blocks.
 * - `private`: only the sources are asked for the block.
 * - `published`: a public pin contains the block, so a fetched copy is public too.
 *
 * Any other read asks strangers only with the consent of `Embedder.mayReveal`.
 */
export type ReadPrivacy = 'only-public' | 'private' | 'published'

export interface StoredReadOptions extends AbortOptions {
  readonly privacy?: ReadPrivacy | undefined
}

export interface PrivacyFeatures {
  visibilityOf(cids: readonly CidString[], options?: AbortOptions): Promise<readonly Visibility[]>
  /** Whether each CID has a public pin. A pin is private after damage to the index, until it is pinned again. */
  arePublic(cids: readonly CidString[], options?: AbortOptions): Promise<readonly boolean[]>
  /** Makes a pin private, if it exists. Its blocks stay public until the next garbage collection. */
  withhold(cid: CidString, options?: AbortOptions): Promise<void>
  /**
   * Whether the node still serves all blocks that a release without private blocks has stored. It does so until
   * `endUpgrade`, so that public content stays available while the embedder pins it again.
   */
  isUpgrading(options?: AbortOptions): Promise<boolean>
  endUpgrade(options?: AbortOptions): Promise<void>
}
