/** The style sheet and the icons of the pages of a share. It uses the dashboard's colours. */

export const STYLE = `
:root{color-scheme:light dark;--paper:#fdfdfc;--raised:#f1f3f2;--line:#dfe2e1;--ink:#1b2023;--quiet:#5a6469;--accent:#0b6b62;--on-accent:#fff}
@media (prefers-color-scheme:dark){:root{--paper:#14171a;--raised:#1f2428;--line:#2d3338;--ink:#e6e9ea;--quiet:#9aa5ab;--accent:#5cc4b6;--on-accent:#0c211e}}
*{box-sizing:border-box}
body{margin:0;font:16px/1.45 Inter,system-ui,sans-serif;color:var(--ink);background:var(--paper);overflow-wrap:anywhere;-webkit-text-size-adjust:100%}
main{max-width:58rem;margin:0 auto;padding:clamp(1rem,5vw,3.5rem) 1rem 3rem}
h1,h2,p,ul{margin:0;padding:0}
h1{font-size:clamp(1.4rem,4vw,1.9rem);line-height:1.2;margin:.25rem 0}
h2{font-size:.875rem;font-weight:600;color:var(--quiet);margin:1.75rem 0 .5rem}
ul{list-style:none}
a{color:inherit;text-decoration:none}
:focus-visible{outline:2px solid var(--accent);outline-offset:2px}
svg{width:1.5rem;height:1.5rem;flex:none;fill:none;stroke:currentColor;stroke-width:1.7;stroke-linecap:round;stroke-linejoin:round}
small,.quiet{color:var(--quiet);font-size:.875rem}
header{display:flex;flex-wrap:wrap;gap:1rem 2rem;align-items:center}
header>div{flex:99 1 20rem;min-width:0}
header nav a{display:inline-block;padding:.4rem 0;color:var(--accent);text-decoration:underline}
.button{display:inline-flex;flex:1 0 auto;gap:.5rem;align-items:center;justify-content:center;min-height:2.875rem;padding:0 1.25rem;border-radius:.5rem;font-weight:600;background:var(--accent);color:var(--on-accent)}
.rows{border-top:1px solid var(--line)}
.rows li{display:flex;align-items:center;border-bottom:1px solid var(--line)}
.entry{display:flex;flex:1;gap:.75rem;align-items:center;min-width:0;min-height:3.25rem;padding:.4rem .5rem}
.entry bdi{flex:1}
.entry small{white-space:nowrap}
.entry svg{color:var(--quiet)}
.entry .folder{color:var(--accent);fill:currentColor}
a.entry:hover,.save:hover{background:var(--raised)}
.save{display:grid;place-items:center;flex:none;width:2.75rem;height:2.75rem;border-radius:.5rem;color:var(--accent)}
.pictures{display:grid;grid-template-columns:repeat(auto-fill,minmax(min(11rem,40vw),1fr));gap:1rem .75rem}
.pictures img{display:block;width:100%;aspect-ratio:4/3;object-fit:cover;border:1px solid var(--line);border-radius:.5rem;background:var(--raised)}
.pictures div{display:flex;align-items:start;margin-top:.25rem}
.pictures p{flex:1;min-width:0;font-size:.875rem;padding-top:.2rem}
.pictures small{display:block}
.pages{display:flex;gap:1rem;align-items:center;justify-content:center;margin-top:1.75rem;text-align:center}
.pages .button{flex:none;background:var(--raised);color:var(--accent)}
.empty{margin-top:3rem;text-align:center}
.notice{max-width:30rem;margin-top:12vh;text-align:center}
.notice p{margin:.75rem 0 1.5rem;color:var(--quiet)}
`

const icon = (path: string, className = ''): string =>
  `<svg${className && ` class="${className}"`} viewBox="0 0 24 24" aria-hidden="true"><path d="${path}"/></svg>`

export const ICONS = {
  folder: icon('M3 6a1 1 0 0 1 1-1h5l2 2.5h9a1 1 0 0 1 1 1V18a1 1 0 0 1-1 1H4a1 1 0 0 1-1-1z', 'folder'),
  file: icon('M14 3H6v18h12V7zv4h4'),
  download: icon('M12 4v11m-4-4 4 4 4-4M5 19h14'),
  open: icon('m10 7 5 5-5 5')
} as const
