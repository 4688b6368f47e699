/** Recognizes files that usually contain secrets by their names, and warns before they go to a public cluster. */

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

export async function warnOfSecrets(
  { client, signal, warn }: WarnContext,
  paths: readonly string[],
  flags = '--exclude'
): Promise<void> {
  if (paths.length === 0) return
  const call = { signal: AbortSignal.any([signal, AbortSignal.timeout(ASK_MS)]) }
  const status = await client.differences.status(undefined, call).catch(() => undefined)
  if (status?.isPublic === false) return
  const risk = status ? 'the cluster is public, so' : 'if the cluster is public,'
  await warn(
    `${risk} anybody can fetch these files, which may contain secrets: ${listPaths(paths)}. Leave them out with ${flags}`
  )
}
