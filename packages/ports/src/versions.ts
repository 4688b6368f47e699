/**
 * Interfaces for two kinds of content that changes over time (decision 0060). The *versions* of one of the cluster's
 * own IPNS names are its current and earlier contents, which stay pinned. A *follow* is a pin that is updated to
 * whatever an `/ipns/` path points to.
 */

import type { AbortOptions } from '@quorate/base'
import type {
  AddedOutput,
  AddOptions,
  CidString,
  Follow,
  NameVersions,
  Pin,
  PinOptions,
  PinRequest,
  PublishVersionQuery
} from '@quorate/client/api'
import type { AddEntry } from '@quorate/ipfs'
import type { AddCall } from './content.ts'

/** `by` names who requests the change. It is recorded in the list of versions and in the trash. */
export type ChangeOptions = AbortOptions & { readonly by?: string | undefined }

/** With `stated`, a follow that exists keeps its other options. */
export type FollowOptions = ChangeOptions & Pick<PinRequest, 'stated'>

export interface StageOptions extends ChangeOptions {
  /** The measured size of the content. It is required if the name belongs to an owner. */
  readonly bytes?: number | undefined
  /** As in `VersionSwitch`. If it is set, an owner may exceed its quota by the versions that the switch will unpin. */
  readonly keep?: number | undefined
  /** The uploads that contain the content, and whose claims are about to end. */
  readonly parts?: readonly CidString[] | undefined
  /** True if the content is a dropped version. It is then pinned with its former options, and not the given ones. */
  readonly isRestore?: boolean | undefined
}

/** `isLimited` caps the TTL and lifetime of the new IPNS record, as in `PublishOptions`. */
export type SwitchOptions = ChangeOptions & { readonly isLimited?: boolean | undefined }

/** Describes which content becomes the current version of a name. */
export interface VersionSwitch {
  readonly cid: CidString
  /** Number of versions to keep. 0 leaves the name's setting unchanged. */
  readonly keep: number
  /** True if the content is a version or a dropped one. It then keeps its number, and no version is dropped. */
  readonly isRollback: boolean
}

/**
 * The steps of publishing a version, which run on a server. It is safe to retry a call on another server. `which` is a
 * label or an IPNS name, as in `OwnNames`.
 */
export interface VersionStore {
  list(which: string, options?: AbortOptions): Promise<NameVersions>
  /**
   * Stages content for a name: pins it if it is not pinned yet, and records it as a pending version.
   *
   * @returns the pin
   */
  stage(which: string, cid: CidString, pin: PinOptions, options?: StageOptions): Promise<Pin>
  /**
   * Points the name at the content, and updates its versions and their pins, in one atomic step. The calling code must
   * already have waited for the content's copies.
   */
  switchTo(which: string, to: VersionSwitch, options?: SwitchOptions): Promise<NameVersions>
}

/** Manages the followed paths. In the `Follows` of `SeriesParts`, an owner's paths have the form `<owner>/ipns/…`. */
export interface Follows {
  /** Lists the followed paths, sorted by path. */
  list(options?: AbortOptions): Promise<readonly Follow[]>
  /**
   * Starts to follow a path. If the path is already followed, the new pin options apply from its next version on.
   *
   * @returns the pin of the path's current content
   */
  add(path: string, pin: PinOptions, options?: FollowOptions): Promise<Pin>
  /** Stops following a path. Its current content stays pinned. */
  end(path: string, options?: ChangeOptions): Promise<void>
}

/** The implementations of versions and follows. A server and a client each provide their own. */
export interface SeriesParts {
  readonly versions: VersionStore
  readonly follows: Follows
}

/** The operations on versions that the HTTP endpoints call. */
export interface VersionsApi extends Pick<VersionStore, 'list'> {
  /**
   * Uploads content like `ContentApi.add`, but stages the root as a pending version of the name instead of creating an
   * ordinary pin.
   */
  upload(
    which: string,
    entries: AsyncIterable<AddEntry>,
    add: AddOptions,
    options?: ChangeOptions & Pick<AddCall, 'difference'>
  ): AsyncIterable<AddedOutput>
  publish(which: string, cid: CidString, request: PublishVersionQuery, options?: SwitchOptions): Promise<NameVersions>
  /**
   * Points a name back at an earlier version.
   *
   * @param to - the number of the version, or 0 for the version before the current one
   */
  rollBack(which: string, to: number, options?: SwitchOptions): Promise<NameVersions>
}
