using KvStore.Resp;

namespace KvStore.Node.Peers;

/// <summary>A pub/sub message on its way from one node to another.</summary>
internal sealed record PublicationMessage(Publication Publication) : Message;
