/** The fixed part of the model test. `search.ts` runs it with fresh seeds. */

import assert from 'node:assert/strict'
import { after, it } from 'node:test'
import { REAL_SEQUENCES } from './fixed-sequences.ts'
import { stopItems } from './items.ts'
import { Runner } from './runner.ts'
import { parseScript } from './script.ts'

const PATIENCE_MS = 60_000

const runner = new Runner(PATIENCE_MS)
after(() => Promise.all([runner.close(), stopItems()]))

/** Shrunk sequences that have failed, and some with a takedown, a protected pin past its expiry, replacements that wait, and trees. */
const SCRIPTS = [
  'cluster keep-removed; add item=a shard; publish item=a keep=1 by-cid; publish item=a keep=1',
  'cluster keep-removed; add item=a; rm item=a; restart lose=index; restart lose=tracker; restart lose=index; gc',
  'cluster keep-removed; add item=a; add item=ab; rm item=ab; block-rm item=ab; block-rm item=chunk; restore item=ab',
  'cluster keep-removed; add item=a shard; add item=ab; deny item=a again; gc; owner-add item=a; erase item=a interrupt=50 again',
  'cluster; add item=a; pin-unfetchable; backup; rm-all scheduled; prune keep=last-2',
  'cluster; add item=a; backup; backup damage=blocks-empty; rm-all direct; restore-backup',
  'cluster; publish item=a keep=2; follow item=tiny; backup names; lose-all scheduled; restore-backup names',
  'cluster; add item=a shard; owner-add item=a; rm item=a; gc; add item=a; rm item=a',
  'cluster mirror; add item=tiny expire=soon protect; add item=a; replace from=a item=a2 partly; replace from=a2 item=a3 via=service; await-expiry; gc; supply',
  'cluster; add item=a; pin-update from=a item=a2 via=rest; pin-update from=a item=a3 via=ctl; add-slowly item=ab; replace from=ab item=a2',
  'cluster; add item=a; replace from=a item=a2; add item=a copies=1; replace from=a item=tiny; supply',
  'cluster; add item=a; replace from=a item=a2; replace from=a item=a3; rm item=a2; rm item=a3; gc; restore item=a',
  'cluster keep-removed; add item=folder; tree-cp item=folder; tree-mv; rm item=folder; purge all; tree-write item=a; snapshot; tree-unpin; tree-unpin; tree-write offset=262140 under-gc=0; sync item=folder path=/q; tree-rm; gc; tree-restore; erase item=tiny; tree-purge; backup',
  'cluster keep-removed; owner-set quota=1400000; sync tree-of=x item=a; tree-write tree-of=x path=/q item=ab; tree-mv tree-of=x keep; tree-rm tree-of=x; owner-rm; tree-restore tree-of=x',
  'cluster peers=3; tree-write item=a; tree-rollback peer=3; tree-copies copies=2; tree-damage block=last; tree-write path=/q at=2; peers-rm peer=2; sync item=tiny path=/d/r; tree-copies copies=1; tree-rm path=/q; gc'
]

for (const script of SCRIPTS)
  it(`keeps what the manual promises after: ${script}`, async () => {
    const { verdict, message, logs } = await runner.run(parseScript(script))
    assert.equal(verdict, 'passed', `${message}\n${logs}`)
  })

for (const [at, script] of REAL_SEQUENCES.entries())
  it(`keeps what the manual promises in the drawn sequence ${at + 1}: ${script.split(';')[0]}`, async () => {
    const { verdict, message, logs } = await runner.run(parseScript(script))
    assert.equal(
      verdict,
      'passed',
      `${message}\nReplay and shrink it: npm run test:model -- --script '${script}'\n${logs}`
    )
  })
