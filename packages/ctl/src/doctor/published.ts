/** The `doctor` check for public pins that share blocks with a private tree, such as old snapshots. */

import type { PublishedPin } from '@quorate/client/api'
import type { Facts } from './facts.ts'
import { type Finding, note, unknown, warning } from './finding.ts'

const MAX_FINDINGS = 10

function findingOf({ cid, name, owner, isOld }: PublishedPin): Finding {
  const pin = `the public pin ${name === '' ? cid : `${name} (${cid})`}${owner && ` of the owner ${owner}`}`
  // `pin add` replaces the name. The quotes matter, because an owner chooses it and an admin pastes the command.
  const named = name && ` --name='${name.replaceAll("'", `'\\''`)}'`
  const command = `quorate-ctl${owner && ` --owner ${owner}`} pin add --private${named} ${cid}`
  if (!isOld) return note('privacy', `${pin} is a folder of a private tree`, `to withdraw it: ${command}`)
  return warning(
    'privacy',
    `${pin} shares blocks with a private tree, so strangers can get them`,
    `withdraw it: ${command}. If it is meant to be public, run the same command with --public`
  )
}

export function publishedPins({ published, failures, agent }: Facts): Finding[] {
  if (agent.clusterId === '') return []
  const pins = published?.pins.toSorted((a, b) => Number(b.isOld) - Number(a.isOld)) ?? []
  const findings = pins.slice(0, MAX_FINDINGS).map(findingOf)
  if (pins.length > MAX_FINDINGS) {
    const message = `${pins.length - MAX_FINDINGS} more public pins share blocks with a private tree`
    const kind = pins[MAX_FINDINGS]!.isOld ? warning : note
    findings.push(kind('privacy', message, 'to list them, request GET /files/published from the REST API'))
  }
  const reason = failures?.published ?? published?.unfinished
  if (reason) findings.push(unknown('privacy', `not all public pins were compared with the private trees: ${reason}`))
  return findings
}
