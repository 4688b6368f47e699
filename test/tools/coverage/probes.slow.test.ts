import assert from 'node:assert/strict'
import { it } from 'node:test'
import { withProbes } from './probes.ts'

it('probes keep the result of a program, and tell the lines that ran from the others', () => {
  const source = `const unused = () =>
      'missed'
    // A comment is not a line of code.
    function sign(value) {
      if (value > 0)
        return 'missed'
      else if (value < 0) return value === -1
        ? 'minus one'
        : 'missed'
      return 'missed'
    }
    return [-1].map((value) => sign(value))`
  let count = 0
  const { text, lines } = withProbes(source, () => count++)
  const hits = new Set<number>()
  const program = new Function('$hits', '$hit', text.replace(/^import .*/m, ''))
  assert.deepEqual(program([], hits.add.bind(hits)), ['minus one'])
  const { run, missed } = Object.groupBy(Object.keys(lines).map(Number), (at) =>
    hits.has(lines[at]!) ? 'run' : 'missed'
  )
  assert.deepEqual({ run, missed }, { run: [1, 4, 5, 7, 8, 12], missed: [2, 6, 9, 10] })
})
