/** Recognizes files that usually contain secrets by their names, and warns before they become public. */

import type { DifferenceCalls } from '@quorate/client'
import type { Context } from './context.ts'
import { listPaths } from './skipped-files.ts'

const SECRET =
  /^\.(?:git|ssh|aws|gnupg|netrc|npmrc|pgpass|htpasswd|git-credentials|env\.(?!example$|sample$|template$).+)$|^id_(?:rsa|dsa|ecdsa|ed25519)[^.]*$|\.(?:env|pem|key|p12|pfx|ppk)$/i
const ASK_MS = 10_000

export const isSecret = (name: string): boolean => SECRET.test(name)

type WarnContext = Pick<Context, 'warn' | 'signal'> & {
  readonly client: { readonly differences: Pick<DifferenceCalls, 'status'> }
}

/** For content that is being published. Strangers can fetch it unless the whole cluster is private. */
export async function warnOfSecrets(context: WarnContext, paths: readonly string[]): Promise<void> {
  if (paths.length === 0) return
  const status = await askPeer(context)
  if (status?.isPublic === false) return
  await context.warn(warning(status ? 'the cluster is public, so' : 'if the cluster is public,', paths, '--exclude'))
}

/** For content that goes into the caller's tree, which is private unless an admin has published it. */
export async function warnOfSyncedSecrets(context: WarnContext, paths: readonly string[]): Promise<void> {
  if (paths.length === 0) return
  const status = await askPeer(context)
  // For 0.26.0: it has no `isTreePrivate`, and serves every tree to strangers.
  if (status?.isPublic === false || status?.isTreePrivate === true) return
  const risk = status ? 'the tree is public, so' : 'if the tree is public,'
  await context.warn(warning(risk, paths, '--exclude and --delete-excluded'))
}

const askPeer = ({ client, signal }: WarnContext) =>
  client.differences
    .status(undefined, { signal: AbortSignal.any([signal, AbortSignal.timeout(ASK_MS)]) })
    .catch(() => undefined)

const warning = (risk: string, paths: readonly string[], flags: string): string =>
  `${risk} anybody can fetch these files, which may contain secrets: ${listPaths(paths)}. Leave them out with ${flags}`
