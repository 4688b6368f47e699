/**
 * Runs one lookup (`provider=` or `exec=`) from `retry_join`, and joins the nodes that it finds. Only `keep-joined.ts`
 * imports this file, and only when a lookup is configured.
 */

import { errorMessage } from '@quorate/base'
import type { JoinOutcome } from '@quorate/client/api'
import { type Environment, lookupLabel, parseLookup } from '@quorate/config'
import { type JoinReport, othersIn } from '../join-groups.ts'
import type { Pool } from '../pool.ts'
import { awsAddresses } from './aws-instances.ts'
import { commandAddresses } from './command.ts'

/**
 * Maximum number of addresses that one attempt joins. A tag may match thousands of nodes, but one node that responds is
 * enough. Each attempt takes a new random sample.
 */
const MAX_JOINS = 32
const MAX_SHOWN_ERRORS = 3

/**
 * Runs the lookup and joins the nodes. Rejects only if the signal aborts.
 *
 * @returns a report with at most one error, whose address is the label of the lookup
 */
export async function joinFound(
  pool: Pick<Pool, 'join'>,
  entry: string,
  { signal, env }: { readonly signal: AbortSignal; readonly env: Environment }
): Promise<JoinReport> {
  const failure = (error: string): JoinOutcome => ({ joined: 0, errors: [{ address: lookupLabel(entry), error }] })
  try {
    const lookup = parseLookup(entry)
    const found = await (lookup.kind === 'aws'
      ? awsAddresses(lookup, { env, signal })
      : commandAddresses(lookup, { env, signal }))
    const report = await pool.join(draw([...new Set(found)], MAX_JOINS), { signal })
    const { joined, errors, hasSelf = false, warnings = [] } = report
    const others = othersIn(report)
    const texts = [...errors, ...warnings].map(({ address, error }) => `${address}: ${error}`).sort()
    const more = texts.length > MAX_SHOWN_ERRORS ? [`and ${texts.length - MAX_SHOWN_ERRORS} more`] : []
    const shown = [...texts.slice(0, MAX_SHOWN_ERRORS), ...more].join('; ')
    if (others === 0 && (errors.length > 0 || joined === 0))
      return { ...failure(`no node answers at the addresses that were found: ${shown}`), ...(hasSelf && { hasSelf }) }
    return { joined, errors: [], others, hasSelf, warnings: shown === '' ? [] : failure(shown).errors }
  } catch (error) {
    signal.throwIfAborted()
    return failure(errorMessage(error))
  }
}

function draw(items: string[], count: number): string[] {
  if (items.length <= count) return items
  return Array.from({ length: count }).flatMap(() => items.splice(Math.floor(Math.random() * items.length), 1))
}
