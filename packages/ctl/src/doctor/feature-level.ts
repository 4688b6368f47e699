/** The `doctor` check for features that a server supports, but that the cluster cannot use yet. */

import { levelBlockers } from '@quorate/client/api'
import type { Facts } from './facts.ts'
import { type Finding, warning } from './finding.ts'

export function featureLevel({ raft }: Facts): Finding[] {
  const servers = raft.map(({ peer }) => peer)
  const level = Math.max(0, ...servers.map((server) => server.level ?? 0))
  const supported = Math.max(0, ...servers.map((server) => server.supportedLevel ?? 0))
  const blockers = supported > level ? levelBlockers(servers, supported) : []
  if (blockers.length === 0) return []
  const message = `the cluster is at feature level ${level}, so the features up to level ${supported} are off`
  return [warning('features', message, blockers.join('; '))]
}
