/** The versions of a name, and pins that follow a name (decision 0060). */

import type { AbortOptions } from '@quorate/base'
import type {
  AddedOutput,
  AddOptions,
  CidString,
  Follow,
  NameVersions,
  Pin,
  PinOptions,
  PublishVersionQuery
} from '@quorate/client/api'
import type { AddEntry } from '@quorate/ipfs'

/** `by`: who asks, for the list of versions and the trash. */
export type ChangeOptions = AbortOptions & { readonly by?: string | undefined }

/** `bytes`: the measured size of the content. The name of an owner needs it. */
export type StageOptions = ChangeOptions & { readonly bytes?: number | undefined }

/** `isLimited` is as in `PublishOptions`. */
export type SwitchOptions = ChangeOptions & { readonly isLimited?: boolean | undefined }

export interface VersionSwitch {
  readonly cid: CidString
  /** 0: as many as before. */
  readonly keep: number
  /** The content is a version already, and the list stays as it is. */
  readonly isRollback: boolean
}

/** The steps on a server. A call can be repeated at another server. `which` is as in `OwnNames`. */
export interface VersionStore {
  list(which: string, options?: AbortOptions): Promise<NameVersions>
  /** Pins the content, unless it is pinned, and lists it as pending. @returns the pin */
  stage(which: string, cid: CidString, pin: PinOptions, options?: StageOptions): Promise<Pin>
  /** Changes the name, its versions and their pins in one step. The caller has waited for the copies. */
  switchTo(which: string, to: VersionSwitch, options?: SwitchOptions): Promise<NameVersions>
}

/** In `SeriesParts`, the paths of an owner are `<owner>/ipns/…`. */
export interface Follows {
  /** Sorted by path. */
  list(options?: AbortOptions): Promise<readonly Follow[]>
  /** If the path is followed already, the options apply from the next version on. @returns the current pin */
  add(path: string, pin: PinOptions, options?: ChangeOptions): Promise<Pin>
  /** The current pin stays. */
  end(path: string, options?: ChangeOptions): Promise<void>
}

/** What a role provides. */
export interface SeriesParts {
  readonly versions: VersionStore
  readonly follows: Follows
}

/** What the endpoints call. */
export interface VersionsApi extends Pick<VersionStore, 'list'> {
  /** Like `ContentApi.add`, but the root is staged. */
  upload(
    which: string,
    entries: AsyncIterable<AddEntry>,
    add: AddOptions,
    options?: ChangeOptions
  ): AsyncIterable<AddedOutput>
  publish(which: string, cid: CidString, request: PublishVersionQuery, options?: SwitchOptions): Promise<NameVersions>
  /** @param to - the number of a version; 0: the one before the current one */
  rollBack(which: string, to: number, options?: SwitchOptions): Promise<NameVersions>
}
