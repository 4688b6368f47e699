/**
 * Applies the policy of a backup to the cluster, and never loosens a rule. The cluster becomes private before it gets
 * any content. Its APIs close last, because the restore may have no credentials.
 */

import {
  type ClusterPolicy,
  formatDuration,
  type PolicyRules,
  policyKeys,
  policyRuleNames,
  policyRulesCodec
} from '@quorate/client/api'
import { BackupError } from '../errors.ts'
import type { Manifest } from '../format/manifest.ts'
import type { RestoreDestination } from '../ports.ts'

export interface PolicyOptions {
  /** Leaves the policy of the cluster as it is. @default false */
  readonly skipsPolicy?: boolean | undefined
  /** Receives a new admin token. The restore closes the APIs only after this has resolved. */
  readonly onAdminToken?: ((token: string) => Promise<void>) | undefined
}

const SKIP = 'To restore without the policy of the backup, add --skip-policy'

/**
 * Makes the cluster private and raises its retention period, as far as the backup demands it.
 *
 * @returns notes for the user, and the last step of the restore, which returns further notes
 * @throws {BackupError} before anything is changed, if the cluster cannot obey the policy
 */
export async function restorePolicy(
  { policy: cluster }: RestoreDestination,
  { extras }: Manifest,
  { skipsPolicy, onAdminToken, select = [] }: PolicyOptions & { readonly select?: readonly string[] | undefined },
  signal: AbortSignal
): Promise<{ readonly notes: readonly string[]; finish(): Promise<readonly string[]> }> {
  const saved = skipsPolicy === true || extras.policy === undefined ? {} : policyRulesCodec.decode(extras.policy)
  if (!Object.values(saved).some(Boolean)) return { notes: [], finish: async () => [] }
  if (cluster === undefined || (saved.closeApis === true && onAdminToken === undefined))
    throw new BackupError(`this destination cannot obey the policy of the backup. ${SKIP}`, 'bad-request')
  const current = await cluster.get(signal)
  const isStricter = (name: keyof PolicyRules): boolean => Number(saved[name] ?? 0) > Number(current[name] ?? 0)
  const overruled = policyRuleNames.find((name) => isStricter(name) && current.chosen[name] !== undefined)
  if (select.length > 0 && overruled !== undefined)
    throw new BackupError(
      `the backup has a stricter setting of ${policyKeys[overruled]} than an admin has chosen for this cluster. Change it with \`quorate-ctl policy set\`. ${SKIP}`,
      'bad-request'
    )
  if (isStricter('isPrivate')) refuseKubo(current)

  const notes: string[] = []
  if (isStricter('isPrivate')) notes.push('the cluster is now private, like that of the backup')
  if (isStricter('keepRemovedMs'))
    notes.push(`the cluster now keeps removed content for ${formatDuration(saved.keepRemovedMs!)}`)
  if (notes.length > 0) {
    const { members } = await cluster.tighten({ ...saved, closeApis: undefined }, signal)
    for (const { id, name, error } of members)
      if (error !== '') notes.push(`${name || id} has not confirmed the policy: ${error}`)
  }
  return {
    notes,
    async finish() {
      if (!isStricter('closeApis')) return []
      await onAdminToken!(await cluster.createAdminToken(signal))
      await cluster.tighten({ closeApis: true }, signal)
      return ['the APIs now need a token, like those of the backup. Set QUORATE_TOKEN to the new admin token']
    }
  }
}

function refuseKubo({ members, kuboPeers }: ClusterPolicy): void {
  const kubo = members.find(({ id, hasKubo }) => hasKubo && !kuboPeers.includes(id))
  if (kubo === undefined) return
  throw new BackupError(
    `the backup is of a private cluster, and the Kubo of ${kubo.name || kubo.id} could give its content to strangers. To accept that, run \`quorate-ctl policy set --admit-kubo ${kubo.id}\`. ${SKIP}`,
    'bad-request'
  )
}
