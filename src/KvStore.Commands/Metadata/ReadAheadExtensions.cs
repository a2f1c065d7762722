using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>Lets a command with many keys read them from disk together.</summary>
internal static class ReadAheadExtensions
{
    /// <summary>Passes a request's keys to <see cref="Transaction.Expect"/>.</summary>
    /// <param name="step">The distance between two keys, of which the first is the first argument.</param>
    public static void ExpectKeys(this Transaction txn, Arguments request, int step = 1) =>
        txn.Expect((request.Count - 1) / step, (request, step), static keys => EnumerateKeys(keys.request, keys.step));

    private static IEnumerable<ReadOnlyMemory<byte>> EnumerateKeys(Arguments request, int step)
    {
        for (var i = 1; i < request.Count; i += step)
        {
            yield return request[i];
        }
    }
}
