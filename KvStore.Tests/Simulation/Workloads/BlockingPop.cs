using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>A command like <c>BLPOP</c>, which records the result of its last execution for the oracle.</summary>
internal sealed class BlockingPop
{
    private readonly bool _isExpensive;

    /// <param name="keys">The <see cref="KeyName"/>s of the lists, of which the first nonempty one is popped.</param>
    /// <param name="isExpensive">Whether the command is too expensive to execute on the replication loop.</param>
    public BlockingPop(ulong id, string[] keys, bool isExpensive = false)
    {
        _isExpensive = isExpensive;
        Keys = keys;
        Pending = new PendingCommand(KeyName.Parse(keys[0]).Key.ToArray(), arrivedAt: 1)
        {
            Execute = Execute,
            Fingerprint = id,
            RequiresCommit = true,
            AllowsLeaseRead = true,
            BlockingKeys = Array.ConvertAll(keys, KeyName.Parse),
            BlockingType = ValueKind.List,
        };
    }

    public string[] Keys { get; }

    public PendingCommand Pending { get; }

    /// <summary>The key that was popped, and its element in hexadecimal; null if all lists were empty.</summary>
    public (string Key, string Element)? Popped { get; private set; }

    /// <summary>The cluster time of the last execution.</summary>
    public long ExecutedAtMs { get; private set; }

    /// <summary>Whether the client has asked to stop waiting.</summary>
    public bool IsCanceled { get; set; }

    /// <inheritdoc />
    public override string ToString() => $"the pop {Pending.Fingerprint} from [{string.Join(", ", Keys)}]";

    private void Execute(Transaction txn)
    {
        Popped = null;
        ExecutedAtMs = txn.NowMs;
        txn.Budget.Steps += _isExpensive ? ExecutionPolicy.MaxSharedThreadSteps + 1 : 0;
        foreach (var key in Keys)
        {
            if (RedisList.Find(txn, KeyName.Select(txn, key)) is { } list)
            {
                Popped = (key, Convert.ToHexString(list.Pop(isLeft: true).Span));
                txn.SaveCollections();
                break;
            }
        }

        Pending.HasEmptyResult = Popped is null;
    }
}
