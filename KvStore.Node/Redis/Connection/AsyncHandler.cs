using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>Handles a command that may complete asynchronously.</summary>
internal delegate Task<Reply> AsyncHandler(RedisConnection connection, Arguments request);
