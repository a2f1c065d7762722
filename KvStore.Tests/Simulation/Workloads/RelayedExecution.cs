using Google.Protobuf;
using KvStore.Node.ExactlyOnce;
using KvStore.Node.Execution;
using KvStore.Resp;

namespace KvStore.Tests.Simulation;

/// <summary>
/// One attempt's execution of a relayed request. Each has a command ID of its own, which is also its reply, so a reply
/// tells which execution it comes from.
/// </summary>
internal sealed class RelayedExecution(
    SimulatedCommand command, ClientKnowledge knowledge, long position, ReceiptWriter receipts) : IRelayedCommand
{
    public SimulatedCommand Command => command;

    public ClientKnowledge Knowledge => knowledge;

    public ReceiptWriter Receipts => receipts;

    /// <summary>The result that a later receipt reports, if the execution has logged nothing.</summary>
    public WriteResult? UnloggedResult { get; private set; }

    /// <summary>The size to which the reply is padded, so that a write logs it in pieces; or 0.</summary>
    public int PaddedBytes { get; init; }

    /// <summary>Whether the write was logged without its reply, for which the disks had no room.</summary>
    public bool HasLostReply { get; private set; }

    public byte[] SerializedReply => Encoding.ASCII.GetBytes($"+{Text}\r\n");

    private string Text => $"{command.Id}".PadLeft(PaddedBytes, '0');

    private PendingCommand? Pending { get; set; }

    public void OnExecuted(PendingCommand pending)
    {
        Pending = pending;
        pending.LargeReply = PaddedBytes > 0 ? new EncodedReply(Reply.Status(Text), isResp3: false) : null;
    }

    public ByteString CreateReceipt()
    {
        HasLostReply = PaddedBytes > 0 && Pending is { LargeReply: null, Transaction.Entry.Fragment: null };
        return PaddedBytes > 0
            ? receipts.CreateReceipt(position, Pending!.LargeReply)
            : receipts.CreateReceipt(position, Reply.Status(Text), isResp3: false);
    }

    public void OnAnswered(WriteResult result)
    {
        UnloggedResult = result;
        receipts.Add(position, Reply.Status(Text), isResp3: false);
    }
}
