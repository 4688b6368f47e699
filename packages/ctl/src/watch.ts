/**
 * `status --watch`: polls the status and prints the changes until the user interrupts it. Connection failures are
 * retried, so watching continues after the peer restarts.
 */

import { pause } from '@quorate/base'
import { type GlobalStatusCount, globalStatusCountCodec, type StatusAllOptions, TransportError } from '@quorate/client'
import type { Context } from './context.ts'
import { layoutCountLine, layoutSecond } from './layout.ts'
import { printStatus } from './views.ts'

const INTERVAL_MS = 1_000
/**
 * The pause between requests is at least this many times the duration of the last request, so that a large pinset does
 * not keep the peers busy.
 */
const PAUSE_PER_ANSWER = 4

/**
 * Prints the number of copies in each status, and prints a new line whenever the numbers change. On a terminal, each
 * line replaces the previous one, and `q` ends the command.
 */
export async function watchCount(context: Context, local: boolean): Promise<void> {
  const { client, io, json } = context
  const rewrite = io.stdoutIsTty && !json
  const quit = new AbortController()
  const signal = AbortSignal.any([context.signal, quit.signal])
  using _keys = rewrite ? await io.onQuitKey?.(() => quit.abort(), '') : undefined
  let shown = ''
  await repeat({ ...context, signal }, async () => {
    const count = await client.statusCount({ local, signal })
    const text = layoutCountLine(count)
    if (text === shown) return
    shown = text
    const layout = (_: GlobalStatusCount): string => `${layoutSecond(Date.now())} | ${text}`
    if (rewrite) await io.writeOut(`\r\x1b[K${layout(count)}`)
    else await context.print(globalStatusCountCodec, count, layout)
  })
  if (rewrite) await io.writeOut('\n')
}

/**
 * Prints a pin whenever the status of one of its copies changes, and one last time when it stops matching the filter.
 */
export async function watchPins(context: Context, query: StatusAllOptions): Promise<void> {
  const { client, signal } = context
  const local = query.local ?? false
  let shown = new Map<string, string>()
  await repeat(context, async () => {
    const current = new Map<string, string>()
    for await (const info of client.statusAll(query)) {
      const states = Object.entries(info.peerMap).map(([peer, copy]) => `${peer} ${copy.status} ${copy.attemptCount}`)
      current.set(info.cid, states.sort().join())
      if (shown.get(info.cid) !== current.get(info.cid)) await printStatus(context, info)
    }
    for (const cid of shown.keys())
      if (!current.has(cid)) await printStatus(context, await client.status(cid, { local, signal }))
    shown = current
  })
}

/**
 * Calls `ask` repeatedly until the user interrupts. If the peer becomes unreachable, one warning is printed per outage.
 */
async function repeat({ signal, warn }: Context, ask: () => Promise<void>): Promise<void> {
  let reached = true
  while (!signal.aborted) {
    const beganMs = performance.now()
    try {
      await ask()
      reached = true
    } catch (error) {
      if (signal.aborted) return
      if (!(error instanceof TransportError)) throw error
      if (reached) await warn(`${error.message}; trying again`)
      reached = false
    }
    const pauseMs = Math.max(INTERVAL_MS, PAUSE_PER_ANSWER * (performance.now() - beganMs))
    await pause(pauseMs, signal)
  }
}
