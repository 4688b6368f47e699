/**
 * Refuses content paths and IPNS names that match a rule in a denylist file. Denied blocks are not checked here: the
 * code that reads a block refuses it.
 */

import { forwardTo, orUndefined } from '@quorate/base'
import { ApiError, parseContentPath } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { DenyList, NamedPath } from '@quorate/ipfs/dag'
import type { CurrentDenyList, Names, ResolveOptions } from '@quorate/ports'
import { codeOf } from '../error-response.ts'

export interface DeniedPathsComponents {
  /** The current deny list. If it is omitted, nothing is denied. */
  readonly denyList?: Pick<CurrentDenyList, 'get'> | undefined
  readonly names?: Pick<Names, 'resolve'> | undefined
}

/**
 * Throws if a denylist file denies the path.
 *
 * @param below - path segments that are appended to `start` before the check
 * @throws {ApiError} `content-denied`
 */
export function refusePath(list: DenyList | undefined, start: NamedPath, below: readonly string[] = []): void {
  if (list?.hasFileRules !== true) return
  const path = { ...start, segments: [...start.segments, ...below] }
  // A bare CID is not checked here, because some requests may name a denied block, for example to change its pin.
  if ((path.namespace !== 'ipns' && path.segments.length === 0) || list.path(path) === 'allowed') return
  const shown = JSON.stringify(['', path.namespace, path.root, ...path.segments].join('/').slice(0, 300))
  throw new ApiError('content-denied', `the path ${shown} is denied by the operators of this cluster`)
}

/**
 * Wraps a connector so that every block read states which path is being requested. If a denylist rule explicitly allows
 * that path, its root block can then be read even though the root itself is denied.
 */
export const readingAlong = <T extends Pick<IpfsConnector, 'getBlock'>>(connector: T, along: NamedPath): T =>
  forwardTo<Pick<IpfsConnector, 'getBlock'>>(() => connector, {
    getBlock: (cid, options) => connector.getBlock(cid, { ...options, along })
  }) as T

/**
 * Throws if a denylist file denies the IPNS name. Does not resolve the name.
 *
 * @throws {ApiError} `content-denied`
 */
export const refuseName = (list: DenyList | undefined, name: string): void =>
  refusePath(list, { namespace: 'ipns', root: name, segments: [] })

/**
 * Throws if a denylist file denies the path. For an `/ipns/` path, it also checks every intermediate name and the final
 * `/ipfs/` path. A path that is invalid or does not resolve passes this check, and the calling code must report it.
 *
 * @throws {ApiError} `content-denied`, or the error of a failed name lookup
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
    // A name that this peer cannot resolve is let through, because Kubo may be able to resolve it.
    if (codeOf(error) !== 'content-not-found' && codeOf(error) !== 'bad-request') throw error
  }
}
