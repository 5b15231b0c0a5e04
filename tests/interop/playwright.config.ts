import { defineConfig } from '@playwright/test';
import endToEnd from '../e2e/playwright.config.ts';

/**
 * The configuration of the store's end-to-end tests, without their list of browsers: these tests
 * compare implementations, not browsers.
 */
const { projects: _, ...settings } = endToEnd;

export default defineConfig(settings);
