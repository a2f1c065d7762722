namespace KvStore.Node.Runtime;

/// <summary>The kinds of work that <see cref="BackgroundPacer"/> slows down for the clients.</summary>
internal enum BackgroundWork
{
    /// <summary>Copying the keys of moving slots, or deleting them afterwards.</summary>
    Move,

    /// <summary>Verifying the files, or comparing the nodes' states.</summary>
    Scrub,

    /// <summary>Sending a snapshot that an operator has asked for.</summary>
    Download,

    /// <summary>Uploading or verifying a backup's snapshot.</summary>
    Backup,
}
