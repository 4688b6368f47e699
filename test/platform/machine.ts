/** The conditions of one simulated machine. A test changes these fields to inject faults. */

export class Machine {
  /** How far its system clock is ahead. Changing it is a jump of the clock. */
  skewMs = 0
  /** The mean time for which a packet from or to this machine travels, in addition to the other machine's time. */
  latencyMs = 0.1
  /** Every packet waits this long in addition to `latencyMs`. It models a full queue in the machine's router. */
  delayMs = 0
  /** The rate of its uplink, which all its connections share. */
  bytesPerMs = Infinity
  /** The machines that its packets do not reach. They are delivered when the machine is removed from this set. */
  readonly unreachable = new Set<Machine>()
  /**
   * The machines that its packets of more than 1,400 bytes do not reach, as on a VPN with a wrong MTU. A connection
   * stalls at its first large write to such a machine, until the machine is removed from this set.
   */
  readonly losesLargePacketsTo = new Set<Machine>()
  /** The mean time of a sync. */
  syncMs = 1
  /** For how long each read from an open file blocks its thread. */
  readMs = 0
  /** The share of its writes and syncs that fail with EIO. */
  errorRate = 0
  /** All its folders are on one file system of this size. */
  readonly totalBytes = 256 * 2 ** 20
  /** Writes lower it, and deletions raise it. Setting it to 0 fills the disk. */
  freeBytes = this.totalBytes

  /** False from a power failure until the next process starts. */
  isOn = true
  bootCount = 0
  /** When the uplink has sent everything that is queued. */
  busyUntilMs = 0
  /** What it has sent to other machines over TCP. */
  sentBytes = 0
}
