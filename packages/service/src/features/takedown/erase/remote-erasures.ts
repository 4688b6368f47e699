/**
 * Lets a client commit and read erasures through a server, and provides the server's handlers for these calls. Retrying
 * a call at another server does not change its result.
 */

import type { ErasureLog } from '@quorate/ports'
import type { ClientChecks } from '../../../client-role/client-checks.ts'
import type { RemotePinsComponents } from '../../../client-role/remote-pins.ts'
import type { CallPolicy } from '../../../client-role/server-link.ts'
import { DENIALS_ARE_OFF } from '../../../state/feature-levels.ts'
import { erasureMethods as methods } from '../calls.ts'

/** The timeout is long, because a server may have to read a large trash before it answers. */
const POLICY: CallPolicy = { timeoutMs: 120_000, ifOff: DENIALS_ARE_OFF }
const WHAT = 'erase content'

export function remoteErasures({ link, seen }: Pick<RemotePinsComponents, 'link' | 'seen'>): ErasureLog {
  const noted = async (written: Promise<{ index: number }>): Promise<number> => {
    const { index } = await written
    seen.through(index)
    return index
  }
  return {
    async begin(request, roots, call) {
      await noted(link.call(WHAT, methods.begin, { request, roots: [...roots], after: seen.index }, call, POLICY))
    },
    async addBlocks(cid, blocks, call) {
      await noted(link.call(WHAT, methods.addBlocks, { cid, blocks: [...blocks], after: seen.index }, call, POLICY))
    },
    end(cid, roots, how, call) {
      const request = { cid, roots: [...roots], ...how, shards: [...how.shards], after: seen.index }
      return noted(link.call(WHAT, methods.end, request, call, POLICY))
    },
    listed: (cid, call) => link.stream(WHAT, methods.listed, { cid, after: seen.index }, call, POLICY)
  }
}

export function answerErasures(erasures: ErasureLog, { handle, handleStream, withIndex }: ClientChecks): void {
  handle(methods.begin, async ({ request, roots }, { signal }) => {
    await erasures.begin(request, roots, { signal })
    return withIndex({})
  })
  handle(methods.addBlocks, async ({ cid, blocks }, { signal }) => {
    await erasures.addBlocks(cid, blocks, { signal })
    return withIndex({})
  })
  handle(methods.end, async ({ cid, roots, isComplete, isRepeat, shards }, { signal }) => ({
    index: await erasures.end(cid, roots, { isComplete, isRepeat, shards }, { signal })
  }))
  handleStream(methods.listed, async function* ({ cid }, { signal }) {
    for await (const page of erasures.listed(cid, { signal })) yield { ...page, blocks: [...page.blocks] }
  })
}
