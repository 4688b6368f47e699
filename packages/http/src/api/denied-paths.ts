/** Applies the rules of denylist files for paths and names. Denied blocks are refused where they are read. */

import { orUndefined } from '@quorate/base'
import { ApiError, parseContentPath } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { DenyList, NamedPath } from '@quorate/ipfs/dag'
import { type CurrentDenyList, forwardTo, type Names, type ResolveOptions } from '@quorate/ports'
import { codeOf } from '../error-response.ts'

export interface DeniedPathsComponents {
  /** @default nothing is denied */
  readonly denyList?: Pick<CurrentDenyList, 'get'> | undefined
  readonly names?: Pick<Names, 'resolve'> | undefined
}

/** @param below - further segments @throws {ApiError} `content-denied` */
export function refusePath(list: DenyList | undefined, start: NamedPath, below: readonly string[] = []): void {
  if (list?.hasFileRules !== true) return
  const path = { ...start, segments: [...start.segments, ...below] }
  // Some requests may name a denied block, such as those that change its pin.
  if ((path.namespace !== 'ipns' && path.segments.length === 0) || list.path(path) === 'allowed') return
  const shown = JSON.stringify(['', path.namespace, path.root, ...path.segments].join('/').slice(0, 300))
  throw new ApiError('content-denied', `the path ${shown} is denied by the operators of this cluster`)
}

/** A connector that also gives the denied root of a path that a rule allows. */
export const readingAlong = <T extends Pick<IpfsConnector, 'getBlock'>>(connector: T, along: NamedPath): T =>
  forwardTo<Pick<IpfsConnector, 'getBlock'>>(() => connector, {
    getBlock: (cid, options) => connector.getBlock(cid, { ...options, along })
  }) as T

/** Refuses a name without looking it up. @throws {ApiError} `content-denied` */
export const refuseName = (list: DenyList | undefined, name: string): void =>
  refusePath(list, { namespace: 'ipns', root: name, segments: [] })

/**
 * Refuses a path, and each path that its name leads to. The caller reports a path that is invalid or leads nowhere.
 *
 * @throws {ApiError} `content-denied`, or why the name could not be looked up
 */
export async function refuseWithTargets(
  { denyList, names }: DeniedPathsComponents,
  text: string,
  options: ResolveOptions
): Promise<void> {
  const list = denyList?.get()
  const path = list?.hasFileRules === true ? orUndefined(() => parseContentPath(text)) : undefined
  if (path === undefined) return
  refusePath(list, path)
  if (path.namespace !== 'ipns' || names === undefined) return
  try {
    const onName = (step: NamedPath): void => refusePath(list, step, path.segments)
    const { root, segments } = await names.resolve(path.root, { ...options, isFresh: true, onName })
    refusePath(list, { namespace: 'ipfs', root, segments }, path.segments)
  } catch (error) {
    // Kubo may know a name that this peer does not.
    if (codeOf(error) !== 'content-not-found' && codeOf(error) !== 'bad-request') throw error
  }
}
