/**
 * Checks the arguments of a command against the denylist rules for paths and IPNS names. `ipfs-proxy.ts` also applies
 * this check to commands that it forwards to Kubo.
 */

import { type DeniedPathsComponents, refuseWithTargets } from '@quorate/http'
import type { ProxyCall } from './commands.ts'
import { withoutScheme } from './reading.ts'

/**
 * Matches the commands that read or pin content. The command name may be followed by a slash and its first argument.
 */
const OF_CONTENT =
  /^(?:cat|get|ls|refs|resolve|block\/(?:get|stat)|dag\/(?:get|resolve|stat|export)|files\/(?:cp|ls|read|stat)|object|pin\/(?:add|update))(?:\/|$)/
const OF_NAMES = /^(?:name\/resolve|routing\/get)(?:\/|$)/

/**
 * Throws if an argument of the command is a denied path or name.
 *
 * @throws {ApiError} `content-denied`
 */
export async function refuseArguments(
  parts: DeniedPathsComponents,
  command: string,
  { args, signal, isOffline = false }: Pick<ProxyCall, 'args' | 'signal'> & { readonly isOffline?: boolean }
): Promise<void> {
  const isOfNames = OF_NAMES.test(command)
  if (parts.denyList?.get().hasFileRules !== true || !(isOfNames || OF_CONTENT.test(command))) return
  // For `name/resolve` and `routing/get`, check only the name and do not resolve it. They have their own lookup
  // timeouts, and return no content.
  const names = isOfNames ? undefined : parts.names
  // Skip the first argument of `pin/update`, so that a denied version can still be replaced.
  for (const arg of args.slice(command.startsWith('pin/update') ? 1 : 0).map(withoutScheme)) {
    const path = arg.startsWith('/') ? arg : `/${isOfNames ? 'ipns' : 'ipfs'}/${arg}`
    await refuseWithTargets({ denyList: parts.denyList, names }, path, { signal, isLocal: isOffline })
  }
}
