/** What the system says about a process. Linux only: the figures are NaN elsewhere. */

import { readFile, writeFile } from 'node:fs/promises'

/** Of the counters of processor time in `/proc`. */
const TICKS_PER_SECOND = 100

/** The processor time that a process has used, all threads together. */
export async function cpuSeconds(pid: number): Promise<number> {
  return cpuSecondsIn(await readFile(`/proc/${pid}/stat`, 'utf8').catch(() => ''))
}

/** The same from the text of `/proc/PID/stat`. */
export function cpuSecondsIn(stat: string): number {
  // The name of the program comes before, in brackets, and may have spaces.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND
}

/** The processor time that several processes have used together. */
export async function cpuMsOf(pids: readonly number[]): Promise<number> {
  return (await Promise.all(pids.map(cpuSeconds))).reduce((sum, seconds) => sum + 1000 * seconds, 0)
}

/** Memory of a process that is in no file. */
export async function anonymousMib(pid: number): Promise<number> {
  const status = await readFile(`/proc/${pid}/status`, 'utf8').catch(() => '')
  return Math.round(Number(/^RssAnon:\s+(\d+) kB$/m.exec(status)?.[1]) / 1024)
}

/** The most memory that a process has had resident since its start, with mapped files, in millions of bytes. */
export async function peakResidentMb(pid: number): Promise<number> {
  const status = await readFile(`/proc/${pid}/status`, 'utf8').catch(() => '')
  return Math.round((Number(/^VmHWM:\s+(\d+) kB$/m.exec(status)?.[1]) * 1024) / 1e6)
}

/** Makes `peakResidentMb` start again from the memory that the process has now. */
export const resetPeak = (pid: number): Promise<void> => writeFile(`/proc/${pid}/clear_refs`, '5')
