export const underWayPanel = () => null;
