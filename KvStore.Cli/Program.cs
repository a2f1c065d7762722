using KvStore.Cli.Commands;
using KvStore.Cli.Import;

return args switch
{
    ["snapshot", .. var rest] => await SnapshotCommand.RunAsync(rest) ?? 2,
    ["import", .. var rest] => await ImportCommand.RunAsync(rest) ?? 2,
    _ => 2,
};
