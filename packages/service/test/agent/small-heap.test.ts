/** With which words the daemon starts itself again. */

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { text } from 'node:stream/consumers'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { argvWithSmallHeap, runsPeer } from '../../src/agent/small-heap.ts'

const argv = ['/bin/node', '/lib/bin.js', '--config', '/data', 'daemon']
const child = fileURLToPath(new URL('small-heap-child.ts', import.meta.url))
const start = { execPath: '/bin/node', execArgv: ['--conditions=x'], argv, env: {} }

describe('the start of a daemon', () => {
  it('is done again with a heap that is kept small, and with all the words that were given', () => {
    const options = ['--max-semi-space-size=16', '--heap-growing-percent=200', '--expose-gc']
    assert.deepEqual(argvWithSmallHeap(start), ['/bin/node', '--conditions=x', ...options, ...argv.slice(1)])
  })

  it('is recognised in each command that runs a peer', () => {
    const commands = ['daemon', 'join', 'agent', 'init', 'version']
    assert.deepEqual(
      commands.filter((command) => runsPeer(argv.with(-1, command))),
      ['daemon', 'join', 'agent']
    )
  })

  it('is not done again twice', () => {
    const again = argvWithSmallHeap(start)!
    assert.equal(argvWithSmallHeap({ ...start, execArgv: again.slice(1, 5) }), undefined)
  })

  it('keeps a size that the operator gave, and a debugger', () => {
    for (const option of ['--max-semi-space-size=32', '--max_semi_space_size=32', '--inspect', '--inspect-brk=0']) {
      assert.equal(argvWithSmallHeap({ ...start, execArgv: [option] }), undefined, option)
      assert.equal(
        argvWithSmallHeap({ ...start, env: { NODE_OPTIONS: `--enable-source-maps ${option}` } }),
        undefined,
        option
      )
    }
  })

  const skip = process.platform === 'win32'
  it('leaves the process its number, its words, its environment and its streams, and says nothing', {
    skip
  }, async () => {
    const env = { ...process.env, NODE_OPTIONS: '', LEANER_MARKER: 'here' }
    const started = spawn(process.execPath, ['--conditions=quorate-source', child, 'daemon', '--stats'], { env })
    const [out, err] = await Promise.all([text(started.stdout), text(started.stderr)])
    assert.equal(err, '')
    assert.deepEqual(JSON.parse(out), {
      pid: started.pid,
      options: ['--conditions=quorate-source', '--max-semi-space-size=16', '--heap-growing-percent=200', '--expose-gc'],
      words: ['daemon', '--stats'],
      marker: 'here'
    })
  })
})
