/** The page for managing members: inviting a machine, draining or removing a member, and transferring leadership. */

import { ApiError, type EventMember, groupCopies, type Invitation, nameOf } from '@quorate/client'
import { useState } from 'preact/hooks'
import { client } from './api.ts'
import { copyText, Dialog, DialogButton, DialogOutlet, showError, showNotice } from './dialog.tsx'
import { counted, formatCount, formatTime } from './format.ts'
import { overview } from './live.ts'
import { MemberState, Role } from './overview.tsx'
import { useLoaded } from './use-read.ts'

type Action = { readonly kind: 'drain' | 'remove' | 'lead'; readonly member: EventMember }

export function Cluster() {
  const { members, leader, stats } = overview.value
  const [invitation, setInvitation] = useState<Invitation | undefined>(undefined)
  const details = useDetails(members)
  const undrain = (member: EventMember): void => {
    client.peerUndrain(member.id).then(() => showNotice(`${nameOf(member)} may hold pins again.`), showError)
  }
  return (
    <main class="cluster">
      <header class="headline">
        <div>
          <h1>{counted(members.length, 'peer')}</h1>
          <p>{describeQuorum(members)}</p>
        </div>
        <button type="button" class="primary" onClick={() => void client.invite().then(setInvitation, showError)}>
          Invite a machine
        </button>
      </header>
      {invitation !== undefined && <JoinCommand {...invitation} />}
      <section aria-labelledby="members">
        <h2 id="members" class="hidden">
          Members
        </h2>
        <ul class="members">
          {members.map((member) => {
            const name = nameOf(member)
            const own = stats?.peers.find(({ id }) => id === member.id)
            const actionButton = (kind: Action['kind'], text: string, label = `${text} ${name}`) => (
              <DialogButton
                class={kind === 'remove' ? 'danger' : undefined}
                aria-label={label}
                opens={<ActionDialog kind={kind} member={member} />}
              >
                {text}
              </DialogButton>
            )
            return (
              <li key={member.id}>
                <div>
                  <strong class="name">{name}</strong>
                  <Role member={member} leader={leader} />
                </div>
                <MemberState member={member} error={own?.error ?? ''} />
                <p class="quiet">
                  <span>
                    {[member.datacenter, details.get(member.id) ?? ''].filter((text) => text !== '').join(' · ')}
                  </span>
                  <code>{member.id}</code>
                </p>
                <div class="actions">
                  {member.role === 'server' &&
                    member.status === 'alive' &&
                    member.id !== leader &&
                    actionButton('lead', 'Make leader', `Make leader: ${name}`)}
                  {member.draining ? (
                    <button type="button" aria-label={`End draining ${name}`} onClick={() => undrain(member)}>
                      End draining
                    </button>
                  ) : (
                    actionButton('drain', 'Drain')
                  )}
                  {actionButton('remove', 'Remove')}
                </div>
                {member.draining && own?.error === '' && (
                  <p class="wide">
                    Its pins move to other peers. It still has {formatCount(groupCopies(own.copies).pinned)} copies.
                  </p>
                )}
              </li>
            )
          })}
        </ul>
      </section>
      <DialogOutlet />
    </main>
  )
}

/** Returns a sentence that says how many servers can fail before the cluster stops accepting changes. */
function describeQuorum(members: readonly EventMember[]): string {
  const servers = members.filter(({ role }) => role === 'server')
  const tolerance = Math.floor((servers.length - 1) / 2)
  if (tolerance <= 0) return 'Every server must be up for changes. With three servers, one may fail.'
  const down = servers.filter(({ status }) => status !== 'alive').length
  const more = tolerance - down
  if (more < 0)
    return `${down} of ${servers.length} servers are down. The cluster accepts no changes until more of them are up.`
  if (more === 0)
    return `${down} of ${servers.length} servers ${down === 1 ? 'is' : 'are'} down. If another one fails, the cluster accepts no changes.`
  return `${more === 1 ? 'One' : more}${down > 0 ? ' more' : ''} of the ${servers.length} servers may fail without an interruption.`
}

/** Loads the host address and the version of each member that responds, as display text keyed by peer ID. */
function useDetails(members: readonly EventMember[]): ReadonlyMap<string, string> {
  const version = members.map(({ id, status }) => `${id} ${status}`).join()
  const read = async (signal: AbortSignal) => {
    const found = new Map<string, string>()
    for await (const { id, version, addresses } of client.peers({ signal })) {
      const hosts = addresses.map((address) => /^\/(?:ip[46]|dns[46]?)\/([^/]+)/.exec(address)?.[1] ?? '')
      const host = hosts.find((name) => name !== '' && !/^(127\.|::1$)/.test(name))
      found.set(id, [host, version === '' ? '' : `version ${version}`].filter(Boolean).join(' · '))
    }
    return found
  }
  const [details] = useLoaded(read, [version])
  return details ?? new Map()
}

function ActionDialog({ kind, member }: Action) {
  const [isAtRisk, setAtRisk] = useState(false)
  const name = nameOf(member)
  // Show the peer's state and the end of its ID, because a lost peer and its replacement can have the same name.
  const identity = (
    <p>
      This peer {member.status === 'alive' ? 'is running' : 'is down'}, and its ID ends in{' '}
      <code>{member.id.slice(-6)}</code>.
    </p>
  )
  if (kind === 'lead')
    return (
      <Dialog
        title={`Make ${name} the leader?`}
        action="Make leader"
        onSubmit={async () => {
          await client.peersTransfer(member.id)
          showNotice(`${name} leads the cluster.`)
        }}
      >
        <p>The cluster stays available. Changes may take a moment longer while the leadership moves.</p>
      </Dialog>
    )
  if (kind === 'drain')
    return (
      <Dialog title={`Drain ${name}?`} action="Drain" onSubmit={() => startDrain(member)}>
        <p>
          Its pins move to other peers, and it gets no new ones. It stays a member. You can end the draining at any
          time.
        </p>
        {identity}
      </Dialog>
    )
  return (
    <Dialog
      title={`Remove ${name}?`}
      action="Remove"
      isDangerous
      onSubmit={async (values) => {
        await client.peerRemove(member.id, { allowLoss: values.has('allow-loss') }).catch((error: unknown) => {
          if (error instanceof ApiError && error.code === 'content-at-risk') setAtRisk(true)
          throw error
        })
        showNotice(`${name} is not a member any more.`)
      }}
    >
      <p>
        Its pins move to other peers first, which can take a while. Then it leaves the cluster, and its daemon stops.
      </p>
      {identity}
      {isAtRisk && (
        <label class="choice">
          <input type="checkbox" name="allow-loss" required /> Give up the content that only this peer may have
        </label>
      )}
    </Dialog>
  )
}

/** Starts to drain a member, and resolves at the first progress report. The cluster continues the drain by itself. */
async function startDrain(member: EventMember): Promise<void> {
  for await (const _ of client.peerDrain(member.id)) break
  showNotice(`The pins of ${nameOf(member)} move to other peers.`)
}

function JoinCommand({ token, expireAtMs }: Invitation) {
  const command = `quorate-service join ${token}`
  return (
    <section class="command" aria-label="Invitation">
      <p>Install Quorate on the new machine, and run this there:</p>
      <pre>{command}</pre>
      <button type="button" class="primary" onClick={() => void copyText(command, 'Command')}>
        Copy
      </button>
      <small>It works once, until {formatTime(expireAtMs)}. It does not contain the secret of the cluster.</small>
    </section>
  )
}
