/** Draws the connections between peers as a graph. Missing connections are also listed as text. */

import { nameOf } from '@quorate/client'
import { client } from './api.ts'
import { overview } from './live.ts'
import { useLoaded } from './use-read.ts'

const SIZE = 320
const RADIUS = 100
/** Horizontal margin that leaves space for the names next to the circle of peers. */
const MARGIN = 34
/**
 * With more peers than this, the graph omits the names and draws only the missing connections, because the rest would
 * not fit.
 */
const MAX_DETAILED = 16
const MAX_LINES = 5

interface Point {
  readonly id: string
  readonly name: string
  readonly x: number
  readonly y: number
}

export function Connections() {
  const { members, alerts, leader } = overview.value
  // Reload the graph when the members, alerts or leader change, because connections usually change at the same time.
  const version = JSON.stringify([members.map(({ id, status }) => [id, status]), alerts.length, leader])
  const [graph] = useLoaded((signal) => client.healthGraph({ signal }), [version])
  // Until the graph has loaded, use the member list, so that the drawing already has its final size.
  const ids = graph === undefined ? members.map(({ id }) => id) : Object.keys(graph.clusterLinks)
  const names = new Map(members.map((member) => [member.id, nameOf(member)]))
  if (ids.length < 2) return <p class="quiet">This peer is alone. Its connections appear here when others join.</p>
  const points = ids
    .map((id) => ({ id, name: names.get(id) ?? nameOf({ id, peername: graph?.peernames[id] ?? '' }) }))
    .sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }))
    .map(({ id, name }, at): Point => {
      const angle = (at / ids.length) * 2 * Math.PI - Math.PI / 2
      return { id, name, x: SIZE / 2 + RADIUS * Math.cos(angle), y: SIZE / 2 + RADIUS * Math.sin(angle) }
    })
  const sees = (from: Point, to: Point): boolean => graph?.clusterLinks[from.id]?.includes(to.id) === true
  const pairs = points.flatMap((a, at) =>
    points.slice(at + 1).map((b) => ({ a, b, links: Number(sees(a, b)) + Number(sees(b, a)) }))
  )
  const alone = points.filter((point) => pairs.every(({ a, b, links }) => (a !== point && b !== point) || links === 0))
  const among = pairs.filter(({ a, b }) => !alone.includes(a) && !alone.includes(b))
  const missing = among.filter(({ links }) => links < 2)
  const isDetailed = points.length <= MAX_DETAILED
  const margin = isDetailed ? MARGIN : RADIUS - SIZE / 2 + 12
  const space = isDetailed ? 36 : 12
  const heights = points.map(({ y }) => y)
  const [top, bottom] = [Math.min(...heights) - space, Math.max(...heights) + space]
  const lines = graph === undefined ? [] : isDetailed ? among : missing
  const classOf = (id: string): string =>
    graph !== undefined && alone.some((point) => point.id === id) ? 'alone' : id === leader ? 'leader' : ''
  return (
    <>
      <svg
        class="connections"
        viewBox={`${-margin} ${top} ${SIZE + 2 * margin} ${bottom - top}`}
        role="img"
        aria-label={`Connections between ${ids.length} peers`}
      >
        {lines.map(({ a, b, links }) => (
          <line key={a.id + b.id} class={links < 2 ? 'missing' : ''} x1={a.x} y1={a.y} x2={b.x} y2={b.y} />
        ))}
        {points.map(({ id, name, x, y }) => (
          <g key={id}>
            <circle class={classOf(id)} cx={x} cy={y} r={id === leader ? 8 : 6} />
            {isDetailed && (
              <text x={x + (x - SIZE / 2) * 0.16} y={y + (y - SIZE / 2) * 0.2 + 4} text-anchor={anchorOf(x)}>
                {name.length > 11 ? `${name.slice(0, 10)}…` : name}
              </text>
            )}
          </g>
        ))}
      </svg>
      {graph === undefined ? (
        <p class="quiet">Asking the peers…</p>
      ) : alone.length + missing.length === 0 ? (
        <p class="quiet">Every peer sees every other.</p>
      ) : alone.length === points.length ? (
        <p class="quiet">No peer sees another.</p>
      ) : (
        <ul class="quiet">
          {alone.slice(0, MAX_LINES).map(({ id, name }) => (
            <li key={id}>{name} sees no other peer.</li>
          ))}
          {missing.slice(0, MAX_LINES).map(({ a, b, links }) => (
            <li key={a.id + b.id}>
              {links === 0
                ? `${a.name} and ${b.name} do not see each other.`
                : `Only one of ${a.name} and ${b.name} sees the other.`}
            </li>
          ))}
          {missing.length > MAX_LINES && <li>{missing.length - MAX_LINES} more connections are missing.</li>}
        </ul>
      )}
    </>
  )
}

const anchorOf = (x: number): string => (Math.abs(x - SIZE / 2) < 12 ? 'middle' : x < SIZE / 2 ? 'end' : 'start')
