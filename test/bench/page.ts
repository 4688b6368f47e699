/**
 * What the web page costs with many pins: the time until it shows something, and the processor time that an open page
 * takes from the peer. Called by `run.ts`.
 *
 * The peer has a million pins.
 */

import { setTimeout as delay } from 'node:timers/promises'
import { findChromium, openBrowser, openPage } from '../e2e/support/browser.ts'
import { Daemon } from '../e2e/support/daemon.ts'
import { importPins, withoutRepair } from '../e2e/support/many-pins.ts'
import { cpuMsOf } from './support/process.ts'

export async function runPageBench(pins = 1_000_000, measureMs = 60_000): Promise<void> {
  const chromium = findChromium()
  if (chromium === undefined) return console.log('page: skipped, because Chromium is not installed')
  console.log(`page: the web page with ${pins.toLocaleString('en')} pins`)
  const daemon = await Daemon.init({ name: 'peer1', env: withoutRepair })
  try {
    await importPins(daemon, pins)
    await daemon.start(['--bootstrap-single']).ready(600_000)
    // The first request builds the page in a checkout.
    await fetch(`${daemon.api}/ui/main.js`)
    const idle = await measureCpu(daemon, measureMs)
    const browser = await openBrowser(chromium)
    try {
      const page = await openPage(browser, `${daemon.api}/ui/`, { width: 1440 }, [])
      await page.getByRole('heading', { name: /pins/ }).waitFor()
      const complete = await page.evaluate('performance.now()')
      const paint = await page.evaluate("performance.getEntriesByName('first-contentful-paint')[0].startTime")
      const open = await measureCpu(daemon, measureMs)
      console.log(
        `the page shows something after ${Math.round(Number(paint))} ms, and the state of the cluster after ${Math.round(Number(complete))} ms`
      )
      console.log(`the peer takes ${idle.toFixed(2)} % of a core without a page, and ${open.toFixed(2)} % with one`)
    } finally {
      await browser.close()
    }
  } finally {
    await daemon.remove()
  }
}

/** @returns percent of one core */
async function measureCpu({ pid }: Daemon, measureMs: number): Promise<number> {
  const before = await cpuMsOf([pid!])
  const startMs = performance.now()
  await delay(measureMs)
  return (100 * ((await cpuMsOf([pid!])) - before)) / (performance.now() - startMs)
}
