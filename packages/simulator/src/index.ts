/**
 * Runs a group of real consensus cores in one thread and in virtual time, with faults of every kind, and checks each
 * step. The full mode adds the real driver, storage and codec. The seed, one number, decides everything.
 *
 * @packageDocumentation
 */

export { FlightRecordError } from '../../raft/src/driver/flight-record.ts'
export type { NetworkStats } from './network.ts'
export { MUTATIONS, type Mutation } from './raft/bugs/mutations.ts'
export { DRIVER_BUGS, type DriverBug } from './raft/full/bugs.ts'
export type { DiskNemesisStats } from './raft/full/disk-nemesis.ts'
export { DISK_FAULT_FAMILIES, type Disaster, type DiskFaultFamily, type FullProfile } from './raft/full/full-profile.ts'
export { type FullSimulationInit, type FullSimulationReport, simulateFull } from './raft/full/simulate-full.ts'
export type { NemesisStats } from './raft/nemesis.ts'
export { type ReplayOptions, type ReplayReport, replayFlightRecord } from './raft/replay.ts'
export { type Shrunk, shrink, shrinkFull } from './raft/shrink.ts'
export { simulate } from './raft/simulate.ts'
export type { SimulationInit, SimulationReport, SimulationViolation } from './raft/simulation.ts'
export { FAULT_FAMILIES, type FaultFamily, PACES, type Pace, type SwarmProfile } from './raft/swarm.ts'
export type { WorkloadStats } from './raft/workload.ts'
