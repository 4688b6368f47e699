/** Refuses to publish files whose names suggest that they contain secrets. */

import { ApiError, type DifferenceCalls } from '@quorate/client'
import type { Context } from './context.ts'
import { CtlError } from './io.ts'
import { listPaths } from './skipped-files.ts'

export const secretFlags = {
  'allow-secrets': { type: 'boolean', describe: 'Also publish files with names such as .env, .git, id_rsa or *.pem' }
} as const

type PeerContext = Pick<Context, 'signal'> & {
  readonly client: { readonly differences: Pick<DifferenceCalls, 'status'> }
}

/**
 * For content that is about to be published.
 *
 * @param remedy - the options that keep the files from strangers
 * @throws {CtlError} if there are any paths
 */
export function refuseSecrets(paths: readonly string[], remedy = '--exclude'): void {
  if (paths.length > 0)
    throw new CtlError(
      `nothing was stored, because anybody could fetch these files, which may contain secrets: ${listPaths(paths)}. ` +
        `Use ${remedy}, or publish them with --allow-secrets`
    )
}

/** For a public pin. Strangers' IPFS nodes can fetch it unless the whole cluster is private. */
export async function refusePinnedSecrets(context: PeerContext, paths: readonly string[]): Promise<void> {
  if (paths.length > 0 && (await askPeer(context))?.isPublic !== false) refuseSecrets(paths, '--exclude or --private')
}

/** For content that goes into the caller's tree, which is private unless an admin has published it. */
export async function refuseSecretsInPublicTree(context: PeerContext, paths: readonly string[]): Promise<void> {
  if (paths.length === 0) return
  const status = await askPeer(context)
  // For 0.26.0: it has no `isTreePrivate`, and serves every tree to strangers.
  if (status?.isPublic !== false && status?.isTreePrivate !== true) refuseSecrets(paths)
}

/** Returns undefined for a peer that does not have the route, or does not let the caller use it. */
const askPeer = ({ client, signal }: PeerContext) =>
  client.differences.status(undefined, { signal }).catch((error: unknown) => {
    if (error instanceof ApiError && [403, 404, 405].includes(error.status)) return undefined
    throw error
  })
