using Google.Protobuf;
using KvStore.Node.Execution;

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

    public byte[] SerializedReply => Encoding.ASCII.GetBytes($":{command.Id}\r\n");

    public ByteString CreateReceipt() => receipts.CreateReceipt(position, (long)command.Id, isResp3: false);

    public void OnAnswered(WriteResult result)
    {
        UnloggedResult = result;
        receipts.Add(position, (long)command.Id, isResp3: false);
    }
}
