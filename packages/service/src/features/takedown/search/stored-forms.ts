/**
 * Finds the stored *forms* of a file: its roots that have the same chunks, but also empty chunks, a mode or a time.
 * Unlike other variants, they cannot be computed from the content, so each member looks for them (decision 0088).
 */

import { errorCode, errorMessage, Semaphore } from '@quorate/base'
import type { CidString, Variants } from '@quorate/client/api'
import type { PeerParts } from '../../feature.ts'
import { searchMethods } from '../calls.ts'
import { inPages } from './local-search.ts'

/** Each form becomes a denial, and costs an erasure one search. */
export const MAX_FORMS = 200

export type FindForms = (cids: readonly CidString[], timeoutMs: number, signal: AbortSignal) => Promise<Variants>

/** Registers this member's handler, and returns a function that asks all members that are up. */
export function connectForms(
  parts: Pick<PeerParts, 'id' | 'rpc' | 'members' | 'connector' | 'api' | 'config'>
): FindForms {
  const { id, rpc, members, connector, api, config } = parts
  const slots = new Semaphore(2)

  async function search(formsOf: readonly CidString[], signal: AbortSignal): Promise<CidString[]> {
    const call = { signal }
    const trees = await api.trees.list(call)
    if (trees.length === 0) return []
    const target = { formsOf }
    await using walk =
      (await connector.embedded?.openSearch?.(target)) ?? connector.kubo?.openSearch?.(target, config.folder)
    if (walk === undefined) throw new Error('its IPFS node cannot search')
    const roots = trees.map(({ root, outerRoot }) => ({ cid: outerRoot ?? root, mode: 'recursive' }) as const)
    const found = [...(await walk.among(roots, call))]
    // Snapshots and shares may have such files too, and any pin can be a snapshot.
    for await (const page of inPages(connector.pinLs(call)))
      if (found.push(...(await walk.among(page, call))) > MAX_FORMS) break
    return found.slice(0, MAX_FORMS + 1)
  }
  const here = async (cids: readonly CidString[], signal: AbortSignal) => ({
    cids: await slots.run(() => search(cids, signal))
  })
  rpc.handle(searchMethods.forms, ({ cids }, { signal }) => here(cids, signal))

  return async (cids, timeoutMs, signal) => {
    const found = new Set<CidString>()
    let error: string | undefined
    // A storing member is not trusted, because an erasure would remove any file that it names.
    const asked = members.list().filter((one) => one.holdsPins && one.status === 'alive' && one.storing === undefined)
    const ask = async ({ id: member, peername }: (typeof asked)[number]): Promise<void> => {
      try {
        const answer = await (member === id
          ? here(cids, signal)
          : rpc.call(member, searchMethods.forms, { cids: [...cids] }, { signal, timeoutMs }))
        for (const cid of answer.cids) found.add(cid)
      } catch (cause) {
        // As for the other variants, only members that are up and can search are considered.
        if (NOT_ASKED.includes(String(errorCode(cause))) || (cause as Error).name === 'RpcUnreachableError') return
        const advice = signal.aborted ? '. Allow more time with --hash-timeout' : ''
        error = `${peername || member} could not search for replaced copies: ${errorMessage(cause)}${advice}`
      }
    }
    await Promise.all(asked.map(ask))
    if (found.size > MAX_FORMS)
      error = `more than ${MAX_FORMS} stored files differ from it only by empty chunks, mode or time`
    return { cids: [...found].sort().slice(0, MAX_FORMS), ...(error && { error }) }
  }
}

const NOT_ASKED = ['forbidden', 'unknown-method']
