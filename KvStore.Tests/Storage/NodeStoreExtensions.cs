using KvStore.Storage;

namespace KvStore.Tests.Storage;

internal static class NodeStoreExtensions
{
    /// <summary>Restores a snapshot that consists of one chunk into an empty store.</summary>
    public static void Restore(this NodeStore store, SnapshotChunk snapshot)
    {
        var restorer = new StoreRestorer(store);
        restorer.AddChunk(snapshot);
        restorer.Finish();
    }
}
