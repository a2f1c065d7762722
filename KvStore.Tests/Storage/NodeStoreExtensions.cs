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

    /// <summary>Applies the writes of a transaction as the next entry of term 1, without logging them.</summary>
    public static void Apply(this NodeStore store, Transaction txn)
    {
        txn.CreateEntry();
        txn.Entry!.SetPosition(term: 1, store.State.LastIndex + 1);
        store.State.Add(txn.Entry);
        store.State.MakeVisible(txn.Entry.Index);
        store.State.Apply(txn.Entry.Index, int.MaxValue);
    }
}
