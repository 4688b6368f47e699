/** Clients that follow the log get its lines from then on. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { LogFollowers } from '../../../src/node/telemetry/log-followers.ts'
import { createLogging } from '../../../src/node/telemetry/logger.ts'
import { turn } from '../../cluster/consensus/fakes.ts'

it('yields the lines at and above a level, until the signal aborts', async () => {
  const followers = new LogFollowers()
  const log = createLogging({ write: () => undefined, onRecord: followers.publish }).logger('cluster')
  const stop = new AbortController()
  const lines: string[] = []
  log.warn('before')
  const following = (async () => {
    for await (const { line } of followers.follow('warn', stop.signal)) lines.push(line.split('\t').slice(1).join(' '))
  })()
  await turn()
  log.info('too low')
  log.warn({ peer: 'a' }, 'first')
  log.error('second')
  await turn()
  stop.abort()
  await following
  assert.deepEqual(lines, ['WARN cluster first peer=a', 'ERROR cluster second'])
})

it('leaves out lines for a client that is too slow, and says how many', async () => {
  const followers = new LogFollowers()
  const stop = new AbortController()
  const lines = followers.follow('debug', stop.signal)[Symbol.asyncIterator]()
  const first = lines.next()
  for (let count = 0; count < 1_500; count++) followers.publish('{"level":30,"time":0,"msg":"x"}')
  await first
  let last = ''
  for (let count = 0; count < 1_000; count++) last = ((await lines.next()).value as { line: string }).line
  assert.match(last, /^\d+ lines were left out, because the client was too slow$/)
  stop.abort()
  assert.equal((await lines.next()).done, true)
})

it('yields lines below the level of the log, which are not written, and hides their secrets', async () => {
  const followers = new LogFollowers()
  const written: string[] = []
  const { publish: onRecord, isFollowed } = followers
  const log = createLogging({ write: (line) => written.push(line), onRecord, isFollowed }).logger('raft')
  const stop = new AbortController()
  const lines = followers.follow('debug', stop.signal)[Symbol.asyncIterator]()
  const first = lines.next()
  log.debug({ secret: 'abc' }, 'with fields')
  log.debug('alone')
  log.info('written')
  assert.match((await first).value.line, /\tDEBUG\traft\twith fields secret="\[hidden]"$/)
  assert.match((await lines.next()).value.line, /\tDEBUG\traft\talone$/)
  assert.equal(written.length, 1)
  stop.abort()
  await lines.next()
  assert.equal(isFollowed('debug'), false)
})
