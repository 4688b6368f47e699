/** Derives the rules that no admin has chosen from the files of the members (decision 0109). */

import type { PolicyRules } from '@quorate/client/api'
import type { Report } from './calls.ts'

/** What each member has reported. An entry is undefined if the member did not answer. */
type Reports = readonly (Pick<Report, 'file' | 'learned'> | undefined)[]

/**
 * Returns the rules that the reports justify. A rule is missing if it depends on a member that did not answer.
 *
 * @param current - the rules of the cluster. While one is undecided, servers pass on that of their former cluster
 * @param askClients - called only if the result depends on the clients
 */
export async function rulesFromFiles(
  current: PolicyRules,
  servers: Reports,
  askClients: () => Promise<Reports>
): Promise<PolicyRules> {
  const former = (name: keyof PolicyRules): number =>
    current[name] === undefined ? Math.max(0, ...servers.map((one) => Number(one?.learned[name] ?? 0))) : 0
  const keepRemovedMs = Math.max(former('keepRemovedMs'), ...servers.map((one) => one?.file.keepRemovedMs ?? 0))
  if (servers.includes(undefined)) return { keepRemovedMs }
  const closeApis = former('closeApis') > 0 || allHave('closeApis', servers)
  if (current.isPrivate === true || former('isPrivate') > 0) return { keepRemovedMs, closeApis, isPrivate: true }
  const isPrivate = allHave('isPrivate', servers) && allHave('isPrivate', [...servers, ...(await askClients())])
  return { keepRemovedMs, closeApis, isPrivate }
}

/** A new member that is still waiting for the rule has no say, unless all members are new. */
function allHave(name: 'isPrivate' | 'closeApis', reports: Reports): boolean | undefined {
  const answers = reports.filter((one) => one !== undefined)
  const older = answers.filter(({ learned }) => learned[name] !== undefined)
  if ((older.length > 0 ? older : answers).some(({ file }) => file[name] !== true)) return false
  return answers.length === reports.length || undefined
}
