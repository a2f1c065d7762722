using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>
/// The holder of a lock, who renews it at the last moment, and the clients that check meanwhile whether it is free.
/// </summary>
/// <param name="isField">Whether the lock is a field of a hash, rather than a key.</param>
internal sealed class SimulatedLockClient(World world, bool isField)
{
    public const string HashKey = "locks";

    public static readonly byte[] Field = [.. "lock"u8];

    private const int TtlMs = 600;

    private readonly string _key = isField ? HashKey : "lock";
    private ulong _lastId = (isField ? 301UL : 300UL) << 32;

    public void Start()
    {
        if (!world.IsStopping)
        {
            var isExpensive = world.Workloads.Contains(Workload.LongRunningCommands) && world.OneIn(4);
            Renew(world.Leader ?? world.PickMachine(), isExpensive);
            if (world.Workloads.Contains(Workload.FollowerReads))
            {
                var delay = world.PickDuration(world.Pick(5, 100, TtlMs));
                world.Time.Schedule(delay, () => Read(world.PickMachine(), usesIndex: true));
            }

            world.Time.Schedule(TimeSpan.FromMilliseconds(TtlMs) - world.PickDuration(world.Pick(2, 5, 100)), Start);
        }
    }

    /// <summary>Renews the lock, or acquires it. Another client reads it during the next fsync.</summary>
    /// <param name="isExpensive">Whether the command needs a dedicated thread.</param>
    public void Renew(Machine machine, bool isExpensive = false, int ttlMs = TtlMs)
    {
        var operation = isField ? KeyOperation.RenewField : KeyOperation.RenewKey;
        var command = new SimulatedCommand(
            ++_lastId, [(_key, operation)], ttlMs, RequiresCommit: true, IsExpensive: isExpensive);
        var knowledge = world.Oracle.CaptureClientKnowledge(_key);
        machine.DuringNextSync += () => Read(machine);
        machine.Propose(command.ToPendingCommand(), result =>
        {
            world.Oracle.OnWriteResult(machine, command, knowledge, result);
            if (result is WriteResult.Success success && command.RenewedExpiry.Ms > 0)
            {
                world.Oracle.OnRenewed(_key, command.RenewedExpiry, success.Term);
            }
        });
    }

    /// <summary>Checks whether the lock is free, as a Redis client does.</summary>
    /// <param name="usesIndex">Whether it is a client of the reader endpoint.</param>
    public void Read(Machine machine, bool usesIndex = false)
    {
        var passedExpiryMs = 0L;
        var ns = 0;
        machine.Read(Execute, ReadConsistency.Lease, Check, usesIndex);

        void Check(long? leaderTerm)
        {
            if (leaderTerm is { } term && passedExpiryMs > 0)
            {
                world.Oracle.OnFoundExpired(_key, new LockExpiry(ns, passedExpiryMs), term);
            }
        }

        void Execute(Transaction txn)
        {
            var key = KeyName.ToBytes(_key);
            ns = txn.Namespace;
            if (!isField)
            {
                passedExpiryMs = txn.Read(key).Value is null ? txn.ReadRow(key).ExpiresAtMs : 0;
                return;
            }

            var hash = RedisHash.Find(txn, key);
            passedExpiryMs = hash?.FindField(Field) is null ? hash?.Collection.Rows.Find(Field)?.ExpiresAtMs ?? 0 : 0;
        }
    }
}
