using KvStore.Node.ExactlyOnce;

namespace KvStore.Node.Execution;

/// <summary>
/// The part of a proxy's command that knows its reply. <see cref="CreateReceipt"/> or <see cref="OnAnswered"/>
/// is called when the command gets its place in the order, which is before any later command of its session does.
/// </summary>
internal interface IRelayedCommand
{
    /// <summary>The receipts of the attempt to which the command belongs.</summary>
    ReceiptWriter Receipts { get; }

    /// <summary>
    /// Returns whether the write must wait until its proxy has replies that its receipt omits. If so, the command is
    /// passed to <see cref="Replication.Replica.EndWait"/> later.
    /// </summary>
    bool StartWaitingForProxy() => false;

    /// <summary>Returns the receipt for the entry with the writes of the latest run.</summary>
    ByteString CreateReceipt();

    /// <summary>Adds the reply of a command that logs nothing to <see cref="Receipts"/>.</summary>
    void OnAnswered(WriteResult result);
}
