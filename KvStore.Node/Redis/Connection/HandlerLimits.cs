using KvStore.Node.Integrity;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>Applies the limits of one execution to a <see cref="DataHandler"/>.</summary>
internal static class HandlerLimits
{
    /// <summary>The reply to a command that has met damaged data.</summary>
    public const string DamagedDataError = $"TRYAGAIN {StoreHealth.DamagedDataMessage}";

    // It fits the largest value twice, as when two strings are combined.
    private const long MinReadLimitBytes = ExecutionBudget.MaxWrittenBytes;

    /// <summary>
    /// Runs a handler. If it exceeds a limit, is aborted or meets damaged data, discards its
    /// writes and returns an error.
    /// </summary>
    public static Reply Run(DataHandler handler, Transaction txn, Arguments request)
    {
        txn.Budget.RemainingReadBytes = GetReadLimitBytes(txn);
        string error;
        try
        {
            var reply = handler(txn, request);
            if (!txn.Budget.IsTooLarge)
            {
                return reply;
            }

            error = DescribeViolation(txn);
        }
        catch (ExecutionAbortedException e)
        {
            error = txn.Budget.IsTooLarge ? DescribeViolation(txn) : e.Message;
        }
        catch (CorruptionException)
        {
            error = DamagedDataError;
        }

        txn.Rollback();
        return Reply.Error(error);
    }

    /// <summary>Returns how many bytes a handler has read within <see cref="Run"/>.</summary>
    public static long GetReadBytes(Transaction txn) => GetReadLimitBytes(txn) - txn.Budget.RemainingReadBytes;

    private static long GetReadLimitBytes(Transaction txn) =>
        Math.Max(MinReadLimitBytes, ((txn.Caller as RedisConnection)?.Server.Memory.LimitBytes ?? 0) / 4 * 3);

    private static string DescribeViolation(Transaction txn)
    {
        if (txn.Budget.OversizedMemberBytes > 0)
        {
            return CommandException.DescribeLimit(
                "ERR the member or field name is too long", txn.Budget.OversizedMemberBytes, Limits.MaxMemberBytes);
        }

        // The command stops at a limit, so it is unknown how much more it would have needed.
        const string TooManyWrites = "ERR the transaction writes too much";
        if (txn.Budget.WriteCount > ExecutionBudget.MaxWrites)
        {
            return CommandException.DescribeLimit(
                TooManyWrites, txn.Budget.WriteCount, ExecutionBudget.MaxWrites, "rows or more");
        }

        const string Unit = "bytes or more";
        return txn.Budget.ExceedsWriteLimit
            ? CommandException.DescribeLimit(
                TooManyWrites, txn.Budget.WrittenBytes, ExecutionBudget.MaxWrittenBytes, Unit)
            : CommandException.DescribeLimit(
                    "ERR the command reads too much", GetReadBytes(txn), GetReadLimitBytes(txn), Unit)
                + $", which grows with {MemoryBudget.Setting}";
    }
}
