/** Applies the rules for paths and names to the arguments of commands. Called by `ipfs-proxy.ts`, also for commands that Kubo answers. */

import { type DeniedPathsComponents, refuseWithTargets } from '@quorate/http'
import type { ProxyCall } from './commands.ts'

/** Those that read or pin. The first argument may follow the name. */
const OF_CONTENT =
  /^(?:cat|get|ls|refs|resolve|block\/(?:get|stat)|dag\/(?:get|resolve|stat|export)|files\/(?:cp|ls|read|stat)|object|pin\/(?:add|update))(?:\/|$)/
const OF_NAMES = /^(?:name\/resolve|routing\/get)(?:\/|$)/

/** @throws {ApiError} `content-denied` */
export async function refuseArguments(
  parts: DeniedPathsComponents,
  command: string,
  { args, signal, isOffline = false }: Pick<ProxyCall, 'args' | 'signal'> & { readonly isOffline?: boolean }
): Promise<void> {
  const isOfNames = OF_NAMES.test(command)
  if (parts.denyList?.get().hasFileRules !== true || !(isOfNames || OF_CONTENT.test(command))) return
  // These commands have time limits of their own for the lookup, and return no content.
  const names = isOfNames ? undefined : parts.names
  // A denied version may be replaced.
  for (const arg of command.startsWith('pin/update') ? args.slice(1) : args) {
    const path = arg.startsWith('/') ? arg : `/${isOfNames ? 'ipns' : 'ipfs'}/${arg}`
    await refuseWithTargets({ denyList: parts.denyList, names }, path, { signal, isLocal: isOffline })
  }
}
