// The functions of host.c. Handlers do not see them.
export const host = globalThis.host;
delete globalThis.host;
