import assert from 'node:assert/strict'
import { it } from 'node:test'
import { mainRows, printMainTable } from './main-table.ts'
import type { MeasuredRow } from './scenario.ts'

const setting = { release: '1.2.3', rival: 'Rival 4', machine: ['2 cores', 'a disk'] }
const figures = { ours: [1, 2, 4], theirs: [3, 10, 4], limit: [0.5], peakMb: 300, goal: 2 }
const rows = Object.keys(mainRows).flatMap((name): MeasuredRow[] => [
  { ...figures, what: `${name}: work`, unit: name === 'tree' ? 's' : '/s' },
  { ...figures, what: `${name}: work, warm`, unit: '/s', ours: [9, 9, 9] }
])

it('prints the median of the ratios of the cold runs, for times and for rates', () => {
  const { page, readme } = printMainTable(rows, setting)
  assert.match(page, /Quorate 1\.2\.3 against Rival 4\. .* 3 runs.* 2 cores; a disk\./)
  assert.match(page, /^\| `tree` \| .* \| 2 s \| 4 s \| 3 \(1 to 5\) \| 2 \| 0\.5 s \| 300 MB \|$/m)
  assert.match(page, /^\| `gateway-files` \| .* \| 0\.33 \(0\.2 to 1\) \| 2, missed \|/m)
  assert.match(readme, /^\| store a source tree .* \| 3\.00 \|$/m)
})

it('prints no table if a run has failed, or if the other system is missing', () => {
  for (const harm of [{ ours: [1, Number.NaN, 4] }, { theirs: [] }])
    assert.throws(() => printMainTable(rows.with(0, { ...rows[0]!, ...harm }), setting), /gateway-files has failed/)
})
