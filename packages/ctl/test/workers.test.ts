import assert from 'node:assert/strict'
import { it } from 'node:test'
import { assertRun, FakePeer, run, stream } from './harness.ts'

it('lists the workers, and no error of theirs controls the terminal', async () => {
  const at = new Date(Math.floor(Date.now() / 1000) * 1000 - 125_000).toISOString().replace('.000', '')
  const repair = {
    name: 'repair',
    state: 'failing',
    progress: { done: 2, total: 5, unit: 'pins' },
    finished_at: at,
    last_error: { message: 'a\u001b[2J\nb', at }
  }
  const later = { name: 'later', state: 'of a later release', detail: 'new' }
  await using peer = await FakePeer.start({
    'GET /workers': stream([repair, later].map((item) => JSON.stringify(item)))
  })
  assertRun(await run(peer, ['workers']), {
    out:
      'Worker  State    Progress     Finished       Detail  Last error\n' +
      'repair  failing  2 of 5 pins  2 minutes ago  -       2 minutes ago: a\\x1b[2J\\x0ab\n' +
      'later   unknown  -            -              new     -\n'
  })
  const { out } = await run(peer, ['--enc=json', 'workers'])
  assert.deepEqual(JSON.parse(`[${out.replace('\n}\n{', '},{')}]`), [repair, { ...later, state: 'unknown' }])
})
