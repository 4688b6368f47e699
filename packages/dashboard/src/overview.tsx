/** The overview page, which shows the health of the cluster and anything that needs attention. */

import { formatBytes } from '@quorate/base/format-bytes'
import {
  type ClusterName,
  describeAlert,
  type EventMember,
  type GlobalPinInfo,
  groupCopies,
  nameOf,
  type Pin,
  type StatsEvent
} from '@quorate/client'
import { useEffect, useState } from 'preact/hooks'
import { client } from './api.ts'
import { Backups } from './backups.tsx'
import { Chart } from './chart.tsx'
import { Connections } from './connections.tsx'
import { counted, explain, formatAgo, formatCount, formatShort, shortCid, shortName } from './format.ts'
import { followCopies, overview, summary } from './live.ts'
import { failuresOf, readPins, readStatuses } from './pin-pages.ts'
import { PublicNetwork } from './public-network.tsx'
import { linkTo } from './route.ts'
import { Mark, State, type Tone } from './status.tsx'
import { useLoaded } from './use-read.ts'

export function Overview() {
  const { members, leader, pins, stats } = overview.value
  const deadNames = useDeadNames()
  const isCalm = summary.value.level === 'good' || summary.value.level === 'busy'
  const which = deadNames.length === 1 ? `The name ${deadNames[0]!.label} leads` : `${deadNames.length} names lead`
  const { level, text } =
    isCalm && deadNames.length > 0
      ? { level: 'warning' as const, text: `${which} to content that the cluster does not keep.` }
      : summary.value
  const lead = members.find(({ id }) => id === leader)
  return (
    <main>
      <header class="headline">
        <Mark tone={level} />
        <div>
          <h1>{text}</h1>
          <p>
            {counted(pins, 'pin')} on {counted(members.length, 'peer')}
            {lead !== undefined && `, led by ${nameOf(lead)}`}
          </p>
        </div>
      </header>
      <Copies stats={stats} />
      <Attention deadNames={deadNames} />
      <div class="columns">
        <section aria-labelledby="peers">
          <h2 id="peers">Peers</h2>
          <Peers />
        </section>
        <section aria-labelledby="connections">
          <h2 id="connections">Who sees whom</h2>
          <Connections />
        </section>
      </div>
      <Backups />
      <PublicNetwork />
      <Datacenters />
      <section aria-labelledby="activity">
        <h2 id="activity">Activity</h2>
        <Charts />
      </section>
    </main>
  )
}

/** Polling interval for the names. No event reports changes to them. */
const NAMES_AGAIN_MS = 10_000

/** Returns the IPNS names that point to content which the cluster does not keep. */
function useDeadNames(): readonly ClusterName[] {
  const [names = []] = useLoaded((signal) => client.names.list({ signal }), [], NAMES_AGAIN_MS)
  return names.filter(({ content }) => content?.state === 'not-kept')
}

/**
 * Returns the number of failed copies. `cluster_error` is excluded, because it only means that the status of a copy is
 * unknown.
 */
const failedIn = (stats: StatsEvent | undefined): number =>
  groupCopies(stats?.copies ?? {}).failed - (stats?.copies.cluster_error ?? 0)

function Copies({ stats }: { readonly stats: StatsEvent | undefined }) {
  const { pinned, pending, failed, removing } = groupCopies(stats?.copies ?? {})
  const { members, alerts } = overview.value
  const silent = members.filter(
    ({ id, status }) => status === 'failed' || stats?.peers.some((peer) => peer.id === id && peer.error !== '')
  )
  const isShort = silent.length === 0 && alerts.some(({ name }) => name === 'missing_copies')
  // The number of copies on a peer that does not respond is unknown. In the bar, give each such peer the average of the
  // responding peers.
  const share = Math.max(1, (pinned + pending + failed) / Math.max(1, members.length - silent.length))
  const unknownShare = stats === undefined || stats.pins === 0 ? 0 : share * (silent.length || Number(isShort))
  const parts: readonly { name: string; count: number; filter: string; tone: Tone }[] = [
    { name: 'pinned', count: pinned, filter: '', tone: 'good' },
    { name: 'being made', count: pending, filter: 'pending', tone: 'busy' },
    { name: 'failed', count: failedIn(stats), filter: 'failed', tone: 'warning' },
    { name: 'not confirmed', count: failed - failedIn(stats), filter: '', tone: 'warning' },
    { name: 'being removed', count: removing, filter: 'removing', tone: 'idle' }
  ]
  const shown = parts.filter(({ count }, at) => count > 0 || at === 0)
  if (stats?.pins === 0 && pinned + pending + failed + removing === 0)
    return (
      <p class="actions first">
        <a class="button primary" href={linkTo({ page: 'pins' })}>
          Add files
        </a>
        <a class="button" href={linkTo({ page: 'cluster' })}>
          Invite a machine
        </a>
      </p>
    )
  return (
    <section class="copies" aria-label="Copies">
      <div class="bar" aria-hidden="true">
        {shown.map(({ name, count, tone }) => count > 0 && <i key={name} class={tone} style={{ flexGrow: count }} />)}
        {unknownShare > 0 && <i class="warning unknown" style={{ flexGrow: unknownShare }} />}
      </div>
      <ul>
        {shown.map(({ name, count, filter, tone }) => (
          <li key={name}>
            <a href={linkTo({ page: 'pins', filter })}>
              <Mark tone={tone} />
              <strong>{stats === undefined ? '–' : formatCount(count)}</strong> {count === 1 ? 'copy' : 'copies'} {name}
            </a>
          </li>
        ))}
        {unknownShare > 0 && (
          <li>
            <a href={linkTo({ page: 'cluster' })}>
              <Mark tone="warning" />
              {isShort
                ? 'Some copies are missing'
                : `The copies on ${silent.length === 1 ? nameOf(silent[0]!) : `${silent.length} peers`} are unknown`}
            </a>
          </li>
        )}
      </ul>
    </section>
  )
}

const MAX_SHOWN = 4

/**
 * The "Needs attention" section. It lists alerts, names whose content is not kept, and the first few pins with failed
 * copies.
 */
function Attention({ deadNames }: { readonly deadNames: readonly ClusterName[] }) {
  const { alerts, members, stats } = overview.value
  const [pins, setPins] = useState<readonly GlobalPinInfo[] | undefined>(undefined)
  const others = alerts.filter(({ name }) => name !== 'pin_errors')
  const hasFailed = others.length < alerts.length || failedIn(stats) > 0
  useEffect(() => {
    if (!hasFailed) return setPins(undefined)
    return followCopies(async (signal) => {
      const found = await firstFailed(signal).catch(() => undefined)
      if (found !== undefined) setPins(found)
    })
  }, [hasFailed])
  if (alerts.length + deadNames.length === 0 && !hasFailed) return null
  return (
    <section class="attention" aria-labelledby="attention">
      <h2 id="attention">Needs attention</h2>
      <ul>
        {others.slice(0, MAX_SHOWN).map((alert) => (
          <li key={alert.name + alert.peer}>
            <p>{describeAlert(alert, members)}</p>
            <small>{formatAgo(alert.triggeredAtMs)}</small>
          </li>
        ))}
        {others.length > MAX_SHOWN && <li>{others.length - MAX_SHOWN} more alerts</li>}
        {deadNames.slice(0, MAX_SHOWN).map(({ id, label, content }) => (
          <li key={id}>
            <p>
              The name <a href={linkTo({ page: 'names' })}>{label}</a> has no content: {content?.reason}.
              <small>To repair it, {content?.advice}</small>
            </p>
          </li>
        ))}
        {hasFailed && pins === undefined && <li class="quiet">Reading the pins that failed…</li>}
        {pins?.slice(0, MAX_SHOWN).map((pin) => (
          <FailedPin key={pin.cid} {...pin} />
        ))}
        {pins !== undefined && pins.length > MAX_SHOWN && (
          <li>
            <a href={linkTo({ page: 'pins', filter: 'failed' })}>All pins that failed</a>
          </li>
        )}
      </ul>
    </section>
  )
}

function FailedPin(pin: GlobalPinInfo) {
  const { cid, name } = pin
  const failed = failuresOf(pin)
  const [first] = failed
  if (first === undefined) return null
  const { peer: id, peername, error, next } = first
  return (
    <li>
      <p>
        <a href={linkTo({ page: 'pins', cid })}>{name === '' ? shortCid(cid) : shortName(name)}</a> failed on{' '}
        {failed.length === 1 ? nameOf({ id, peername }) : `${failed.length} peers`}: {explain(error)}
        {next !== '' && <small>{explain(next)}</small>}
      </p>
    </li>
  )
}

/**
 * Loads the status of the first failed pins. It returns up to `MAX_SHOWN + 1` pins, so that the caller can tell whether
 * there are more than it shows.
 */
async function firstFailed(signal: AbortSignal): Promise<readonly GlobalPinInfo[]> {
  const { value } = await readPins({ search: '', filter: 'failed' }, signal).next()
  const cids = ((value ?? []) as readonly Pin[]).slice(0, MAX_SHOWN + 1).map(({ cid }) => cid)
  return [...(await readStatuses(cids, signal)).values()]
}

/** Number of peers shown until the user asks for all. If the list is shortened, peers with problems come first. */
const MAX_PEERS = 12

function Peers() {
  const { members, leader, stats } = overview.value
  const [isWhole, setWhole] = useState(false)
  const statsOf = new Map(stats?.peers.map((peer) => [peer.id, peer]))
  const isTroubled = ({ id, status }: EventMember): boolean =>
    status !== 'alive' || (statsOf.get(id)?.error ?? '') !== ''
  const isShort = !isWhole && members.length > MAX_PEERS
  const shown = isShort
    ? [...members].sort((a, b) => Number(isTroubled(b)) - Number(isTroubled(a))).slice(0, MAX_PEERS)
    : members
  return (
    <>
      <table class="peers">
        <thead>
          <tr>
            <th scope="col">Name</th>
            <th scope="col">Health</th>
            <th scope="col">Disk</th>
            <th scope="col" class="number">
              Copies
            </th>
            <th scope="col" class="number" title="Changes that the peer has not applied yet">
              Lag
            </th>
          </tr>
        </thead>
        <tbody>
          {shown.map((member) => {
            const own = statsOf.get(member.id)
            return (
              <tr key={member.id}>
                <th scope="row">
                  <span class="name" title={`${nameOf(member)}, ${member.id}`}>
                    {nameOf(member)}
                  </span>
                  <Role member={member} leader={leader} />
                </th>
                <td>
                  <MemberState member={member} error={own?.error ?? ''} />
                </td>
                <td class="disk">{own?.disk === undefined || isTroubled(member) ? '–' : <Disk {...own.disk} />}</td>
                <td class="number" data-label="Copies">
                  {own === undefined || own.error !== '' ? '–' : formatCount(groupCopies(own.copies).pinned)}
                </td>
                <td class="number" data-label="Lag">
                  {own?.lagEntries === undefined ? '–' : formatCount(own.lagEntries)}
                </td>
              </tr>
            )
          })}
        </tbody>
      </table>
      {isShort && (
        <button type="button" onClick={() => setWhole(true)}>
          Show all {members.length} peers
        </button>
      )}
    </>
  )
}

const roleOf = ({ role, storing }: EventMember): string => {
  if (storing !== undefined) return storing === 'counted' ? 'Stores only' : 'Stores only, not counted'
  return role === 'server' ? 'Server' : 'Client'
}

export const Role = ({ member, leader }: { readonly member: EventMember; readonly leader: string | undefined }) => (
  <small>{member.id === leader ? 'Leader' : roleOf(member)}</small>
)

export function MemberState({ member, error }: { readonly member: EventMember; readonly error: string }) {
  if (member.status === 'left') return <State tone="idle">Left</State>
  if (member.status === 'failed' || error !== '') {
    return (
      <State tone="warning" title={error}>
        No answer
      </State>
    )
  }
  const isWithoutIpfs = overview.value.alerts.some(({ name, peer }) => name === 'ipfs' && peer === member.id)
  if (isWithoutIpfs) return <State tone="warning">No IPFS</State>
  return member.draining ? <State tone="busy">Draining</State> : <State tone="good">Healthy</State>
}

function Disk({ usedBytes, totalBytes }: { readonly usedBytes: number; readonly totalBytes: number }) {
  const part = totalBytes === 0 ? 0 : usedBytes / totalBytes
  return (
    <>
      <div class="bar" aria-hidden="true">
        {part > 0 && <i class={part > 0.9 ? 'warning' : 'good'} style={{ flexBasis: `${100 * part}%` }} />}
      </div>
      <span>
        {formatBytes(usedBytes)} of {formatBytes(totalBytes)}
      </span>
    </>
  )
}

/** The table of datacenters. It is hidden unless there are at least two. */
function Datacenters() {
  const [datacenters = []] = useLoaded((signal) => Array.fromAsync(client.datacenters({ signal })), [])
  if (datacenters.length < 2) return null
  return (
    <section aria-labelledby="datacenters">
      <h2 id="datacenters">Datacenters</h2>
      <table class="datacenters">
        <thead>
          <tr>
            <th scope="col">Name</th>
            <th scope="col">Health</th>
            <th scope="col" class="number">
              Servers
            </th>
            <th scope="col" class="number">
              Round trip
            </th>
          </tr>
        </thead>
        <tbody>
          {datacenters.map(({ name, reachable, servers, roundTripMs }) => (
            <tr key={name}>
              <th scope="row">{name}</th>
              <td>{reachable ? <State tone="good">Reachable</State> : <State tone="warning">No answer</State>}</td>
              <td class="number">{servers}</td>
              <td class="number">{roundTripMs === undefined ? '–' : `${formatShort(roundTripMs)} ms`}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  )
}

function Charts() {
  const peers = overview.value.stats?.peers ?? []
  const measured = peers.filter(({ disk }) => disk !== undefined).length
  return (
    <div class="charts">
      <Chart title="New pins per second" series="pinsPerSecond" format={formatShort} />
      <Chart title="Time to commit a change" series="commitLatencyMs" format={(value) => `${formatShort(value)} ms`} />
      <Chart
        title={measured < peers.length ? `Disk in use on ${measured} of ${peers.length} peers` : 'Disk in use'}
        series="usedBytes"
        format={formatBytes}
      />
    </div>
  )
}
