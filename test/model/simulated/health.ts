/** Once the faults have ended, the cluster must become healthy without any command that `doctor` does not advise. */

import { demand, type World } from '../world.ts'

/** A peer reports a disk as failing for a minute after its last error. */
const DISK_ERROR_MS = 60_000

/** Waits until `doctor` finds no problem on any peer, which may take a minute more than the patience. */
export async function checkHealth(world: World): Promise<void> {
  const { cluster, entries } = world
  const lacksPeers = entries.some(({ pin }) => pin.copies !== Infinity && pin.copies > cluster.peers.length)
  // A sequence may leave these problems permanently: a name whose pin it has removed, a lost server that the mirror
  // remembers, a wrong clock, pins that cannot get their copies, and a collection that is refused for safety.
  const lasting = [
    ...(world.names.size > 0 ? ['names'] : []),
    ...(cluster.hasLostMachine ? ['wan'] : []),
    ...(cluster.setup.clock ? ['clocks'] : []),
    ...(!world.isComplete || lacksPeers || world.mayHaveLeftovers ? ['pins', 'files', 'disk'] : []),
    ...(world.mayRefuseToDelete ? ['disk'] : [])
  ]
  await world.eventually(async () => {
    for (const { daemon } of cluster.peers) {
      const { stdout, stderr } = await daemon.ctl('doctor')
      demand(/^ok /m.test(stdout), 'unhealthy', `doctor fails at ${daemon.name}: ${stdout}${stderr}`)
      const problems = [...stdout.matchAll(/^PROBLEM +(\S+).*\n.*/gm)].filter(([, it]) => !lasting.includes(it!))
      for (const [text] of problems) {
        const advice = /quorate-ctl (ipfs gc|force-leave --prune \S+)(?: --local)?$/.exec(text)?.[1]
        if (advice !== undefined) await daemon.ctl(...advice.split(' '))
      }
      demand(problems.length === 0, 'unhealthy', `at ${daemon.name}: ${problems.map(([text]) => text).join('\n')}`)
    }
  }, DISK_ERROR_MS)
}
