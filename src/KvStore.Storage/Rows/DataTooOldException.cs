namespace KvStore.Storage;

/// <summary>Data has a format or a layout that this release no longer reads. Nothing has been changed.</summary>
/// <param name="subject">Names the data at the start of a sentence, such as "The store".</param>
public sealed class DataTooOldException(string subject) : StorageException(
    $"{subject} was written by a build that is too old for this release. Run it with commit e7e60940, save a snapshot "
    + "file there, and restore that file with this release. See docs/how-to/upgrade.md#older-builds.");
