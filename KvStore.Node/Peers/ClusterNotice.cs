namespace KvStore.Node.Peers;

/// <summary>
/// Says that the sender has committed entries of its <see cref="Message.ClusterId"/>. Two nodes that connected while
/// both were empty could not tell in the <see cref="Handshake"/>, and as followers they exchange no other message.
/// </summary>
internal sealed record ClusterNotice : Message;
