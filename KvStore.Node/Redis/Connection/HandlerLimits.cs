using KvStore.Commands;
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

    /// <summary>
    /// Runs a handler. If it exceeds a limit, is aborted or meets damaged data, discards its
    /// writes and returns an error.
    /// </summary>
    public static Reply Run(DataHandler handler, Transaction txn, Arguments request)
    {
        var memoryBytes = (txn.Caller as RedisConnection)?.Server.Memory.LimitBytes ?? 0;
        txn.Budget.LimitBytes =
            (int)Math.Clamp(memoryBytes / 4 * 3, ExecutionBudget.MinLimitBytes, ExecutionBudget.MaxLimitBytes);
        txn.Budget.RemainingReadBytes = txn.Budget.LimitBytes;
        string error;
        var isTooLarge = false;
        try
        {
            var reply = handler(txn, request);
            txn.UpdateIndexes();
            if (!txn.Budget.IsTooLarge)
            {
                var bytes = reply.CountTextBytes();
                if (bytes > Limits.LargeBytes)
                {
                    // A reply can repeat what was read once. A shared thread would have to copy all of it.
                    ThrowIfReplyTooLarge(txn, bytes);
                    txn.Budget.RequireDedicatedThreadIfLarge(bytes - GetReadBytes(txn));
                }

                return reply;
            }

            error = DescribeViolation(txn);
            isTooLarge = true;
        }
        catch (SlotMovedException e) when (txn.Caller is RedisConnection { Routing: { } routing })
        {
            error = routing.Redirect(e, isTransaction: request.Count == 0 || request.Is(0, "EXEC"u8));
        }
        catch (ExecutionAbortedException e)
        {
            error = txn.Budget.IsTooLarge ? DescribeViolation(txn) : e.Message;
            isTooLarge = txn.Budget.IsTooLarge || e is ReplyTooLargeException;
        }
        catch (CorruptionException)
        {
            error = DamagedDataError;
        }

        if (isTooLarge)
        {
            txn.RollbackWrites(); // An earlier write, even of this client, may be about to shrink what it has read.
        }
        else
        {
            txn.Rollback();
        }

        return Reply.Error(error);
    }

    /// <summary>Returns how many bytes a handler has read within <see cref="Run"/>.</summary>
    public static long GetReadBytes(Transaction txn) => txn.Budget.LimitBytes - txn.Budget.RemainingReadBytes;

    /// <summary>Ends a handler whose reply has grown beyond the limit.</summary>
    /// <exception cref="ExecutionAbortedException">It has.</exception>
    public static void ThrowIfReplyTooLarge(Transaction txn, long bytes)
    {
        if (bytes > txn.Budget.LimitBytes)
        {
            throw new ReplyTooLargeException(DescribeLimit("ERR the reply is too large", bytes, txn));
        }
    }

    private static string DescribeViolation(Transaction txn) => txn.Budget switch
    {
        { OversizedMemberBytes: > 0 and var bytes } =>
            CommandException.DescribeLimit("ERR the member or field name is too long", bytes, Limits.MaxMemberBytes),
        { ExceedsWriteLimit: true } =>
            DescribeLimit("ERR the transaction writes too much", txn.Budget.ChargedWriteBytes, txn),
        _ => DescribeLimit("ERR the command reads too much", GetReadBytes(txn), txn),
    };

    // The command stops at a limit, so it is unknown how much more it would have needed.
    private static string DescribeLimit(string problem, long bytes, Transaction txn) =>
        CommandException.DescribeLimit(problem, bytes, txn.Budget.LimitBytes, "bytes or more")
        + (txn.Budget.LimitBytes < ExecutionBudget.MaxLimitBytes ? $", which grows with {MemoryBudget.Setting}" : "");

    private sealed class ReplyTooLargeException(string message) : ExecutionAbortedException(message);
}
