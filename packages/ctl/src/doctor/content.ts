/**
 * The `doctor` checks for the status of the pins' copies, and for the content that the cluster's IPNS names point to.
 */

import { formatBytes } from '@quorate/base/format-bytes'
import { formatTime } from '@quorate/client'
import { type Facts, MAX_AUDITED, MAX_REPLACEMENTS, nameOf } from './facts.ts'
import { type Finding, fine, listNames, note, problem, unknown, warning } from './finding.ts'

const MAX_NAME_FINDINGS = 10
const SEE_FAILURES = 'list all failed copies: quorate-ctl status --filter error'

const copies = (count: number): string => `${count} ${count === 1 ? 'copy' : 'copies'}`

/**
 * Reports copies that have failed, or that their IPFS node has not confirmed. Alerts alone are not enough for this,
 * because they arrive seconds later and do not cover sharded content.
 */
export function lackingCopies({ count, failedPins = [], alerts }: Facts): Finding[] {
  const unconfirmed = Object.entries(count?.peerMap ?? {}).flatMap(([id, { peername, copies: counts }]) =>
    counts.cluster_error
      ? problem(
          'pins',
          `${peername || id} cannot confirm ${copies(counts.cluster_error)}: its IPFS node does not respond, or has not been compared with the pinset yet`,
          'read the log of that peer, and see the result of the "ipfs" check above'
        )
      : []
  )
  const named = failedPins.flatMap(({ cid, name, peerMap }) => {
    const copy = Object.values(peerMap).find(({ status }) => status === 'pin_error')
    if (copy === undefined) return []
    const advice = copy.next === '' ? SEE_FAILURES : `${copy.next.replace(/\.$/, '')}. To ${SEE_FAILURES}`
    return problem(
      'pins',
      `${name === '' ? cid : `${name} (${cid})`} has failed on ${copy.peername}: ${copy.error}`,
      advice
    )
  })
  const failed = count?.copies.pin_error ?? 0
  const isTold = failed === 0 || named.length > 0 || alerts.some(({ name }) => name === 'pin_errors')
  return [...unconfirmed, ...named, ...(isTold ? [] : [problem('pins', `${copies(failed)} failed`, SEE_FAILURES)])]
}

/**
 * Warns about each replaced pin that is kept until its replacement has enough copies. This is not an error, but the old
 * content takes up space, and the new content may be unavailable.
 */
export function waitingReplacements({ replacements = [] }: Facts): Finding[] {
  return replacements.map(({ cid, name, successor, owner }, at) => {
    if (at === MAX_REPLACEMENTS)
      return warning(
        'pins',
        'more replacements are waiting',
        'to list them all, request GET /replacements from the REST API'
      )
    const ctl = owner === '' ? 'quorate-ctl' : `quorate-ctl --owner ${owner}`
    return warning(
      'pins',
      `${name === '' ? cid : `${name} (${cid})`} was replaced by ${successor}, and is kept until the replacement has enough copies and no name points to it`,
      `see what the replacement is waiting for: ${ctl} status ${successor}. To undo the replacement: ${ctl} pin restore ${cid}`
    )
  })
}

/** Reports the drained members that still have copies. Only a running drain knows whether others have checked them. */
export function unfinishedDrains(facts: Facts): Finding[] {
  return (facts.drains ?? []).flatMap(({ id, reason }) => {
    const name = nameOf(facts, id)
    const advice = `to follow and finish the drain: quorate-ctl peers drain ${name}. To end it, add --cancel`
    if (reason !== undefined) return warning('pins', `the drain of ${name} is waiting. ${reason}`, advice)
    const { pinned = 0, unpin_queued = 0, unpinning = 0 } = facts.count?.peerMap[id]?.copies ?? {}
    const held = pinned + unpin_queued + unpinning
    return held === 0 ? [] : { ...note('pins', `${name} is being drained, and still has ${copies(held)}`), advice }
  })
}

/** Reports the pins on the peers that nothing explains, and retained content that lacks copies. */
export function auditedContent({ unexplained = [], lackingRetained = [], failures, agent }: Facts): Finding[] {
  const count = (rows: readonly unknown[], all = rows): string =>
    `${all.length === MAX_AUDITED ? 'at least ' : ''}${rows.length} ${rows.length === 1 ? 'pin' : 'pins'}`
  const pinned = unexplained.filter(({ pin }) => pin !== undefined)
  const findings = Array.from(
    Map.groupBy(pinned, ({ peer, peername }) => peername || peer),
    ([name, rows]) =>
      warning(
        'pins',
        `${name} keeps ${count(rows, unexplained)} with ${formatBytes(rows.reduce((sum, { pin }) => sum + pin!.bytes, 0))} for which the cluster has no reason`,
        'such a pin may be the last copy of a lost write. To list, adopt or release them: quorate-ctl pin unexplained'
      )
  )
  if (lackingRetained.length > 0)
    findings.push(
      warning(
        'pins',
        `the retained content of ${count(lackingRetained)} in the trash has too few copies, for example ${lackingRetained[0]!.pin.cid}`,
        'start the missing peers. Otherwise restore these pins, wait for their copies, and remove them again'
      )
    )
  if (failures?.audit !== undefined && failures.copies === undefined && agent.clusterId !== '')
    findings.push(note('pins', `unexplained pins and retained content were not checked: ${failures.audit}`))
  return findings
}

/** Reports each tree whose current version is lost, with the newest version that still exists. */
export function lostTrees(facts: Facts): Finding[] {
  const { lostTrees: trees = [], failures, count } = facts
  // A tree can be lost only if some copy is unfinished or unknown.
  const isSettled = Object.entries(count?.copies ?? {}).every(([status, number]) => status === 'pinned' || !number)
  if (failures?.trees !== undefined && !isSettled) return [unknown('files', `not checked: ${failures.trees}`)]
  return trees.map(({ owner, root, older, silent }) => {
    const tree = owner === '' ? 'the tree of files' : `the tree of the owner ${owner}`
    const start = `start ${listNames(silent.map((peer) => nameOf(facts, peer)))}, which may have the current version. Otherwise, `
    return problem(
      'files',
      `no peer that is up has the current version ${root} of ${tree}. The newest version that still exists is ${older.root}, of ${formatTime(older.timestampMs)}, on ${nameOf(facts, older.peer)}`,
      `${silent.length > 0 ? start : ''}go back to that version: quorate-ctl files rollback${owner === '' ? '' : ` --owner ${owner}`}`
    )
  })
}

/** Returns the finding for the case that there is no problem with the pins. */
export function soundPins({ count }: Facts): Finding {
  const pending = (count?.copies.pinning ?? 0) + (count?.copies.pin_queued ?? 0)
  if (pending === 0) return fine('pins', 'no pins have failed, are stuck or lack copies')
  return note(
    'pins',
    `no pins have failed or are stuck, but ${copies(pending)} ${pending === 1 ? 'is' : 'are'} still being made`
  )
}

/**
 * Checks that the cluster keeps the content that each of its names points to. Returns no finding if no name has been
 * published.
 */
export function nameContents({ agent, names = [], failures }: Facts): Finding[] {
  if (agent.clusterId === '') return []
  if (failures?.names !== undefined) return [unknown('names', `not checked: ${failures.names}`)]
  const published = names.filter((name) => name.published !== undefined)
  if (published.length === 0) return []
  const found = published.flatMap(({ label, content }) => {
    if (content === undefined || content.state === 'kept') return []
    if (content.state === 'not-kept') {
      const message = `${label} points to content that the cluster does not keep: ${content.reason}`
      return { label, finding: problem('names', message, content.advice) }
    }
    const finding = unknown('names', `${label}: ${content.reason}`)
    return { label, finding: { ...finding, advice: content.advice } }
  })
  if (found.length === 0) return [fine('names', `the cluster keeps the content of each name (${published.length})`)]
  const shown = found.toSorted((a, b) => Number(a.finding.ok) - Number(b.finding.ok))
  const others = shown.splice(MAX_NAME_FINDINGS).map(({ label }) => label)
  const more =
    others.length === 0
      ? []
      : [unknown('names', `more names need attention: ${listNames(others)}. See quorate-ctl name ls`)]
  return [...shown.map(({ finding }) => finding), ...more]
}
