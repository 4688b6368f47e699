/** Warns about a number of servers that tolerates no failure, or no more failures than a smaller number. */

export function serverCountWarning(count: number): string | undefined {
  if (count === 1)
    return 'a single server has no fault tolerance: if its disk fails, the list of pins is lost. Run 3 or 5 servers'
  if (count === 2)
    return '2 servers have no fault tolerance: if either fails, the cluster accepts no changes. Run 3 or 5 servers'
  if (count === 0 || count % 2 === 1) return undefined
  return `${count} is an even number of servers, which tolerates no more failures than ${count - 1}. Run an odd number, such as 3 or 5`
}
