using KvStore.Storage;

namespace KvStore.Tests.Storage;

public sealed class RowCacheTests
{
    [Fact]
    public void Thousands_of_rows_fit_without_evicting_each_other()
    {
        var cache = new RowCache(new KeyChangeTracker());
        var keys = Enumerable.Range(0, 5_000).Select(number => Encoding.UTF8.GetBytes($"key{number}")).ToList();

        keys.ForEach(key => cache.Add(key, new ReadResult(key, default), sequence: 0));

        var hits = keys.Count(key => cache.TryRead(key, out var found) && found.Value!.Value.Span.SequenceEqual(key));
        Assert.Equal(keys.Count, hits);
    }
}
