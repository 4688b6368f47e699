/**
 * The route `/v1/agent/monitor`, which streams the new lines of this node's log. If the caller reads too slowly, the
 * service's `node/telemetry/log-followers.ts` drops lines.
 */

import type { LogLine, LogQuery } from '@quorate/client/api'
import { badRequest, type ConsulContext } from '../catalog-reads.ts'
import { type ConsulRoutes, TextStream } from '../context.ts'

const levels: ReadonlyMap<string, LogQuery['level']> = new Map([
  ['trace', 'debug'],
  ['debug', 'debug'],
  ['info', 'info'],
  ['warn', 'warn'],
  ['err', 'error'],
  ['error', 'error']
])

export function monitorRoutes({ agent }: ConsulContext): ConsulRoutes {
  return {
    'GET /v1/agent/monitor': async ({ query, signal }) => {
      const word = query.get('loglevel') || 'info'
      const level = levels.get(word.toLowerCase())
      if (level === undefined) throw badRequest(`Unknown log level: ${word}`)
      return new TextStream(textOf(agent.log(level, { signal }), query.has('logjson')))
    }
  }
}

async function* textOf(lines: AsyncIterable<LogLine>, isJson: boolean): AsyncGenerator<string> {
  for await (const { line } of lines) yield `${isJson ? asJson(line) : line}\n`
}

/**
 * Converts a tab-separated log line to JSON with the keys of Consul's log. The notice about dropped lines has no
 * columns, and is sent as a warning.
 */
function asJson(line: string): string {
  const [time, level = '', component, message] = line.split('\t')
  return JSON.stringify(
    message === undefined
      ? { '@level': 'warn', '@message': line, '@timestamp': new Date().toISOString() }
      : { '@level': level.toLowerCase(), '@message': message, '@module': component, '@timestamp': time }
  )
}
