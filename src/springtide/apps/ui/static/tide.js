export const tidePanel = () => null;
