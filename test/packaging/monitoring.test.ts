/** The dashboard and the alerts in config/monitoring ask only for what a peer exports. */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { parse } from 'yaml'
import { temporaryFolder } from '../../packages/config/test/temporary-folder.ts'
import { addProcessMetrics, createRegistry } from '../../packages/service/src/node/telemetry/metrics/registry.ts'
import { observed } from '../../packages/service/test/node/telemetry/metrics/observed.ts'
import { run } from '../e2e/support/daemon.ts'
import { outsideProgram } from '../e2e/support/outside-programs.ts'

const pathOf = (path: string): string => fileURLToPath(new URL(path, import.meta.url))
const read = (name: string): string => readFileSync(pathOf(`../../config/monitoring/${name}`), 'utf8')

const alerts: { expr: string; annotations: object }[] = parse(read('alerts.yml')).groups[0].rules
const panels: { targets: { expr: string; legendFormat?: string }[] }[] = JSON.parse(read('dashboard.json')).panels
const targets = panels.flatMap((panel) => panel.targets)

const registry = createRegistry(() => observed)
addProcessMetrics(registry)
const samples = ['up 1', ...(await registry.metrics()).split('\n')]

/** The labels that Prometheus adds. */
const TARGET_LABELS = /^(?:job|instance|namespace|app_kubernetes_io_(?:name|instance))\b/

/** The metrics and labels of a query that no sample has. @param text - a legend or a message with labels of the result */
function unknownIn(query: string, text = ''): string[] {
  const selectors = [...query.matchAll(/\b(up|(?:quorate|ipfscluster|process|nodejs)_\w+)\b(?:\{(.*?)\})?/g)]
  if (selectors.length === 0) return [query]
  const samplesOf = (name = ''): string[] => samples.filter((line) => line.split(/[ {]/)[0] === name)
  const missing = selectors.filter(([, name, matchers = '']) => {
    const own = matchers.split(',').filter((matcher) => matcher !== '' && !TARGET_LABELS.test(matcher))
    return !samplesOf(name).some((line) => own.every((matcher) => line.includes(matcher)))
  })
  const labels = [...`${query} ${text}`.matchAll(/\b(?:by|on) \((.*?)\)|\$labels\.(\w+)|\{\{(\w+)\}\}/g)]
    .flatMap(([, list, one, legend]) => list?.split(', ') ?? [one ?? legend ?? ''])
    .filter((label) => !TARGET_LABELS.test(label))
  const used = selectors.flatMap(([, name]) => samplesOf(name)).join()
  return [...missing.map(([selector]) => selector), ...labels.filter((label) => !used.includes(`${label}="`))]
}

describe('the dashboard and the alerts', () => {
  it('use only metrics and labels that a peer exports', () => {
    const unknown = [
      ...alerts.flatMap(({ expr, annotations }) => unknownIn(expr, JSON.stringify(annotations))),
      ...targets.flatMap(({ expr, legendFormat }) => unknownIn(expr, legendFormat))
    ]
    assert.deepEqual(unknown, [])
    assert.deepEqual(unknownIn('sum by (a) (quorate_raft_role{role="b"} + quorate_peer)', '{{c}}'), [
      'quorate_raft_role{role="b"}',
      'quorate_peer',
      'a',
      'c'
    ])
  })

  const promtool = outsideProgram('promtool')
  it('are valid queries, and each alert fires only on its fault', { skip: promtool.skip }, async (context) => {
    const file = join(await temporaryFolder(context), 'queries.yml')
    const rules = targets.map(({ expr }, at) => ({
      record: `panel${at}`,
      expr: expr
        .replaceAll('$__rate_interval', '5m')
        .replaceAll('$job', 'pods')
        .replace(/\$(?:namespace|release)/g, '.*')
    }))
    await writeFile(file, JSON.stringify({ groups: [{ name: 'dashboard', rules }] }))
    // Another program in the same job is down, and has every metric whose name is not Quorate's own. No panel may show it.
    const foreign = new Set(
      targets.flatMap(({ expr }) => expr.match(/\b(?:up|(?:ipfscluster|process|nodejs)_\w+)\b/g) ?? [])
    )
    const series = (name: string, instance: string) => ({
      series: `${name}{job="pods",instance="${instance}"}`,
      values: name === 'up' ? '0+0x10' : '1+1x10'
    })
    const shown = (instance: string) => `count({__name__=~"panel.*",instance="${instance}"}) > bool 0`
    const tests = [
      {
        input_series: [...foreign].map((name) => series(name, 'other')),
        promql_expr_test: [{ expr: '{__name__=~"panel.*"} != 0', eval_time: '10m', exp_samples: [] }]
      },
      {
        input_series: [...foreign, 'quorate_peers'].map((name) => series(name, 'peer')),
        promql_expr_test: [{ expr: shown('peer'), eval_time: '10m', exp_samples: [{ labels: '{}', value: 1 }] }]
      }
    ].map((test) => ({ interval: '1m', ...test }))
    await writeFile(`${file}.test`, JSON.stringify({ rule_files: [file], tests }))
    for (const words of [
      ['check', 'rules', file],
      ['test', 'rules', `${file}.test`],
      ['test', 'rules', pathOf('alerts.test.yml')]
    ]) {
      const { code, stdout, stderr } = await run(promtool.command, words)
      assert.equal(code, 0, stdout + stderr)
    }
  })
})
