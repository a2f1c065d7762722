using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <content>Checks restored backups against the committed log.</content>
internal sealed partial class Oracle
{
    /// <summary>Checks Recoverability: a restored store has the committed state at an index, and its terms.</summary>
    public void CheckRestored(NodeStore store, long index)
    {
        if (store.State.LastIndex != index)
        {
            Fail($"Recoverability: a restore to index {index} ended at index {store.State.LastIndex}.");
        }

        for (var i = 1; i <= index; i++)
        {
            if (!IsCommitted(store.Log.Terms.PositionAt(i)))
            {
                var position = store.Log.Terms.PositionAt(i);
                Fail($"Recoverability: the backups have entry {position}, which is not committed.");
            }
        }

        var expected = GetState(store.Log.Terms.PositionAt(index));
        using var view = store.State.OpenAppliedView();
        var keys = view.AllRows().Where(row => !ElementRow.IsElementKey(row.Key.Span)).ToList();
        Compare(
            "keys",
            keys.Select(row => Describe(KeyName.ToText(row.Key.Span), new(row.Index, row.Value, row.ExpiresAtMs))),
            expected.StoredKeys.Select(key => Describe(key.Key, key.Value)));
        Compare(
            "elements",
            view.AllRows(from: ElementRow.ReservedEnd)
                .Select(row => $"{Convert.ToHexString(row.Key.Span[1..])}={Convert.ToHexString(row.Value.Span)}"),
            expected.Collections
                .OrderBy(collection => collection.Key, StringComparer.Ordinal)
                .SelectMany(collection => collection.Value.Select(row => $"{collection.Key}{row.Key}={row.Value}")));
        Compare(
            "catalog", [Convert.ToHexString(view.Catalog.Encode())], [Convert.ToHexString(expected.Catalog.Encode())]);

        var counts = store.State.Cache.Entries.AppliedCounts;
        Compare("key count", [$"{counts.Namespaces.Sum(ns => counts[ns].Keys)}"], [$"{keys.Count}"]);

        static string Describe(string key, ExpectedWrite write) =>
            $"{key}={Convert.ToHexString(write.Value!.Value.Span)}@{write.Index}/{write.ExpiresAtMs}";

        void Compare(string subject, IEnumerable<string> restored, IEnumerable<string> committed)
        {
            if (!restored.SequenceEqual(committed))
            {
                Fail($"Recoverability: a restore to index {index} has the {subject} {string.Join(' ', restored)} "
                    + $"instead of {string.Join(' ', committed)}.");
            }
        }
    }
}
