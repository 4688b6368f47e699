/**
 * One run of the core mode: builds a group from a seed, runs a workload and faults on it while the judges check every
 * step, then ends all faults and checks that the group recovers.
 *
 * The first phase tests safety: anything may fail, at any time, in any number. The second tests liveness, as in
 * TigerBeetle's simulator: the network is whole, all nodes are up, and within a number of election timeouts there must
 * be a leader, a commit, and no member behind. The same seed gives the same run, event for event.
 */

import { EMPTY_CONFIG } from '../../../raft/src/core/members.ts'
import type { Message } from '../../../raft/src/core/messages.ts'
import { Prng } from '../prng.ts'
import { EventKind, type SimEvent } from '../world.ts'
import { Disk } from './disk.ts'
import { NodeView } from './judges/view.ts'
import { NarrowLinkPhase } from './narrow-link.ts'
import { SimNode } from './node.ts'
import {
  replayCommand,
  Simulation,
  type SimulationInit,
  type SimulationReport,
  type SimulationViolation
} from './simulation.ts'
import type { NodeSurroundings } from './surroundings.ts'
import { drawProfile } from './swarm.ts'

/** The default duration of the faults. */
export const DEFAULT_FAULTS_MS = 20_000

/**
 * Runs one seed to its end or to the first violation.
 *
 * @example
 * const report = simulate({ seed: 7, nodes: 3 })
 * if (report.violation !== undefined) throw new Error(`${report.violation.message}\n${report.replay}`)
 */
export function simulate(init: SimulationInit): SimulationReport {
  const prng = new Prng(init.seed)
  const profile = drawProfile(prng.fork('profile'), init.without, init.pace)
  const run = new Simulation<SimNode, Message>('core', init, profile)
  const { world, network, panel, nodes } = run.stage
  const around: NodeSurroundings = {
    ...run.around,
    network,
    nodes,
    onDiskFailure: (slot) => run.nemesis.diskFailed(slot)
  }
  for (let slot = 0; slot < run.size; slot++) {
    const disk = new Disk(slot < run.first.voters.length ? run.first : EMPTY_CONFIG)
    const view = new NodeView(slot, `n${slot}`, disk.image)
    panel.admits(view)
    nodes.push(new SimNode(view, disk, prng.fork(`node ${slot}`), around))
  }

  let violation: SimulationViolation | undefined
  try {
    run.start()
    world.run((init.faultsMs ?? DEFAULT_FAULTS_MS) * 1000, (event) => {
      dispatch(nodes, event)
      return true
    })
    const liveness = run.endFaults({ around })
    world.run(Number.MAX_SAFE_INTEGER, (event) => {
      dispatch(nodes, event)
      return !liveness.over
    })
    if (profile.narrowLink) {
      const narrow = new NarrowLinkPhase(run.stage, run.workload, prng.fork('narrow link'))
      narrow.begin()
      world.run(Number.MAX_SAFE_INTEGER, (event) => {
        dispatch(nodes, event)
        return !narrow.over
      })
    }
    panel.registers.judge()
  } catch (error) {
    violation = run.violationOf(error)
  }
  return run.report(violation, replayCommand(init, init.mutations ?? []))
}

function dispatch(nodes: readonly SimNode[], event: SimEvent): void {
  const { slot, a, b, payload } = event
  const node = nodes[slot] as SimNode
  switch (event.kind) {
    case EventKind.tick:
      node.tick(a)
      break
    case EventKind.deliver:
      node.deliver(a, b, payload as Message)
      break
    case EventKind.diskDone:
      node.diskDone(a)
      break
    case EventKind.applyDone:
      node.applyDone(a)
      break
    default:
      ;(payload as () => void)()
  }
}
