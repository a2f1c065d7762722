namespace KvStore.Node.Execution;

/// <summary>
/// Commands that completed together. Executing the batch publishes their results, which runs the continuations that
/// write the replies on the executing thread.
/// </summary>
/// <param name="onPublished">Called afterwards with the number of commands.</param>
internal sealed class CompletionBatch(List<PendingCommand> commands, Action<int> onPublished) : IThreadPoolWorkItem
{
    /// <summary>Whether the batch is a single short reply, which is cheap enough for the loop to write.</summary>
    public bool CanRunInline => commands is [{ HasShortReply: true }];

    public void Execute()
    {
        // Newest first: a pipelining connection waits for its oldest command. When that one completes, the later ones
        // are complete too, and the connection sends all their replies in one packet.
        for (var i = commands.Count - 1; i >= 0; i--)
        {
            commands[i].PublishResult();
        }

        onPublished(commands.Count);
    }
}
