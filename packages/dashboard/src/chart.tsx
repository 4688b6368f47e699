/** A line chart of the last hour. All charts share one cursor, and each shows its value at the cursor. */

import { useEffect, useRef, useState } from 'preact/hooks'
import type uPlot from 'uplot'
import type { Sample } from './api.ts'
import { HISTORY_MS, samples } from './live.ts'
import { useLoaded } from './use-read.ts'

export interface ChartProps {
  readonly title: string
  /** The field of the samples that the chart shows. */
  readonly series: Exclude<keyof Sample, 'timeMs'>
  readonly format: (value: number) => string
}

const HEIGHT = 88

export function Chart({ title, series, format }: ChartProps) {
  const timesMs = samples.value.map(({ timeMs }) => timeMs)
  const values = samples.value.map((sample) => sample[series])
  const box = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot | undefined>(undefined)
  const [hovered, setHovered] = useState<number | undefined>(undefined)
  const top = roundUp(Math.max(0, ...values.map(Number)))
  // Keep the top of the axis in a ref, because uPlot reads it through callbacks while it draws.
  const ranges = useRef({ top })
  ranges.current = { top }
  const data: uPlot.AlignedData = [timesMs.map((ms) => ms / 1000), values]

  // The library is a fifth of the whole page, so it is loaded only when a chart is shown.
  const [library] = useLoaded(() => import('uplot'), [])
  useEffect(() => {
    if (library === undefined) return
    const element = box.current!
    const color = (name: string) => () => getComputedStyle(element.querySelector(`.${name}`) ?? element).color
    const created = new library.default(
      {
        width: element.clientWidth,
        height: HEIGHT,
        padding: [1, 0, 1, 0],
        legend: { show: false },
        cursor: { y: false, drag: { x: false, y: false }, sync: { key: 'overview' }, points: { size: 7 } },
        scales: {
          x: { range: (_, __, max) => [max - HISTORY_MS / 1000, max] },
          y: { range: () => [0, ranges.current.top] }
        },
        axes: [
          { show: false },
          {
            size: 0,
            ticks: { show: false },
            grid: { stroke: color('grid'), width: 1 },
            splits: () => [0, ranges.current.top / 2, ranges.current.top],
            values: () => []
          }
        ],
        series: [
          {},
          { stroke: color('line'), fill: color('area'), width: 1.5, spanGaps: true, points: { show: false } }
        ],
        hooks: { setCursor: [({ cursor }) => setHovered(cursor.idx ?? undefined)] }
      },
      data,
      element
    )
    plot.current = created
    const observer = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height: HEIGHT }))
    observer.observe(element)
    const scheme = matchMedia('(prefers-color-scheme: dark)')
    const redraw = (): void => created.redraw(false, true)
    scheme.addEventListener('change', redraw)
    return () => {
      observer.disconnect()
      scheme.removeEventListener('change', redraw)
      created.destroy()
    }
  }, [library])
  useEffect(() => plot.current?.setData(data), [samples.value])

  const value = hovered === undefined ? values.findLast((known) => known !== null) : values[hovered]
  const hoveredMs = hovered === undefined ? undefined : timesMs[hovered]
  return (
    <figure class="chart">
      <figcaption>
        {title}
        <strong>{value === undefined || value === null ? '–' : format(value)}</strong>
      </figcaption>
      <small class="scale" aria-hidden="true">
        {value === undefined ? '' : format(top)}
      </small>
      <div ref={box} aria-hidden="true" style={{ height: `${HEIGHT}px` }}>
        <i class="grid" />
        <i class="line" />
        <i class="area" />
      </div>
      <small class="times" aria-hidden="true">
        <span>1 hour ago</span>
        <span>{hoveredMs === undefined ? 'now' : new Date(hoveredMs).toLocaleTimeString()}</span>
      </small>
    </figure>
  )
}

/** Rounds up to the next number in the sequence 1, 2, 5, 10, 20, 50 and so on. */
function roundUp(value: number): number {
  if (value <= 0) return 1
  const power = 10 ** Math.floor(Math.log10(value))
  return power * ([1, 2, 5].find((step) => step * power >= value) ?? 10)
}
