import axe from 'axe-core';
import type { Page } from 'playwright-core';

/** Returns the WCAG 2 AA violations that axe finds: all rules in the dark theme, and contrast in the light theme. */
export async function accessibilityViolationsOf(page: Page): Promise<string[]> {
  if (!(await page.evaluate(() => 'axe' in globalThis))) await page.evaluate(axe.source);
  const found: string[] = [];
  for (const [colorScheme, runOnly] of [
    ['light', ['color-contrast']],
    ['dark', ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa', 'best-practice']],
  ] as const) {
    await page.emulateMedia({ colorScheme });
    const violations = await page.evaluate(async (runOnly) => {
      const { axe: here } = globalThis as unknown as { axe: typeof axe };
      // Otherwise axe also computes a selector for each element that passes.
      return (await here.run({ runOnly: [...runOnly], resultTypes: ['violations'] })).violations;
    }, runOnly);
    for (const { id, nodes } of violations)
      for (const { html, failureSummary } of nodes) found.push(`${id}: ${html}: ${failureSummary}`);
  }
  return found;
}
