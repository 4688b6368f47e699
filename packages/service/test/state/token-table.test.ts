import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { TokenRequest } from '@quorate/ports'
import { isTokenOf } from '@quorate/rules'
import { TokenReceiver, TokenSender } from '../../src/client-role/followed-tokens.ts'
import { createToken, decodeTokenRecord, encodeTokenRecord } from '../../src/state/access/access-token.ts'
import { addToken, MAX_UPLOADS_OF_OWNER, TokenTable } from '../../src/state/access/token-table.ts'

const create = (request: Partial<TokenRequest>, nowMs = 1) =>
  createToken({ name: '', role: 'pin', expireAtMs: undefined, ...request }, nowMs)

it('a record that has lost its limits matches no token', () => {
  const { text, record } = create({ owner: 'blog', names: ['www'] })
  const { owner, names, ...bare } = decodeTokenRecord(encodeTokenRecord(record))
  assert.ok(isTokenOf(text, { ...bare, owner: owner!, names: names! }))
  assert.ok(!isTokenOf(text, bare) && !isTokenOf(text, { ...bare, owner: owner! }))
})

it('a client gets 20,000 tokens of owners once and then only changes', () => {
  let table = TokenTable.of([create({}).record])
  for (let at = 0; at < 20_000; at++) table = addToken(table, create({ owner: `o${at >> 1}` }).record) as TokenTable
  const [sender, receiver] = [new TokenSender(), new TokenReceiver()]
  while (sender.hasNews(table)) receiver.receive(sender.take(table))
  assert.equal(receiver.table?.size, 20_001)
  const { id } = table.group('limited', 'o7')[0]!
  table = table.without(id)
  const news = sender.take(table)
  assert.deepEqual(news, { tokenChanges: { isFirst: false, added: [], removed: [id], isLast: true } })
  receiver.receive(news)
  assert.ok(!receiver.table.has(id))
})

it('an owner has a limited number of upload URLs, and expired ones make room', () => {
  const url = (owner: string, nowMs: number) =>
    create({ owner, expireAtMs: nowMs + 10, upload: { maxBytes: 1 } }, nowMs).record
  const full = TokenTable.of(Array.from({ length: MAX_UPLOADS_OF_OWNER }, () => url('blog', 1)))
  assert.ok('code' in addToken(full, url('blog', 10)))
  assert.equal((addToken(full, url('shop', 10)) as TokenTable).size, MAX_UPLOADS_OF_OWNER + 1)
  assert.equal((addToken(full, url('blog', 11)) as TokenTable).size, 1)
})
