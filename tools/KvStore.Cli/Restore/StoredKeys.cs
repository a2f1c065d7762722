using KvStore.Rdb;
using KvStore.Storage;

namespace KvStore.Cli.Restore;

/// <summary>The selected keys of a store that a backup has been restored into. Not thread-safe.</summary>
/// <param name="database">The only database to read; null for all.</param>
/// <param name="pattern">A pattern of <c>KEYS</c> that the keys must match.</param>
internal sealed class StoredKeys(NodeStore store, int? database, byte[] pattern)
{
    /// <summary>Counts the keys, including those that have expired.</summary>
    public long Count(CancellationToken cancellationToken) => Scan(cancellationToken).LongCount();

    /// <summary>Lazily reads the keys that have not expired by now, each with its whole value.</summary>
    /// <param name="onExpired">Called for each of the others.</param>
    public IEnumerable<RdbKey> Read(Action onExpired, CancellationToken cancellationToken)
    {
        var txn = new Transaction(store.State.Visible);
        var clock = store.State.Visible.Catalog.Clock;
        foreach (var (number, row) in Scan(cancellationToken))
        {
            txn.Begin(clock.ToClusterMs(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()));
            txn.Select(number);
            if (RdbForm.Dump(txn, row.Key) is { } value)
            {
                var expiresAtMs = clock.ToUnixMs(row.ExpiresAtMs);
                yield return RdbKey.FromValue(row.Key, value, expiresAtMs) with { Database = number };
            }
            else
            {
                onExpired();
            }
        }
    }

    private IEnumerable<(int Database, StateRow Row)> Scan(CancellationToken cancellationToken)
    {
        using var view = store.State.OpenAppliedView();
        var prefix = Glob.GetLiteralPrefix(pattern).ToArray();
        var budget = new MatchBudget(long.MaxValue);
        foreach (var number in database is { } only ? [only] : Enumerable.Range(0, DatabaseCatalog.DatabaseCount))
        {
            foreach (var row in view.Rows(number, withStrings: false, prefix))
            {
                cancellationToken.ThrowIfCancellationRequested();
                if (Glob.IsMatch(pattern, row.Key.Span, budget))
                {
                    yield return (number, row);
                }
            }
        }
    }
}
