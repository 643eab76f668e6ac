export function eachAckOf(response) {
    const { partition, offset, count, duplicates = 0, uncompared = 0, withoutKey } = response;
    return { partition, offset, count, duplicates, uncompared, ...(withoutKey === undefined ? {} : { withoutKey }) };
}
