// Run by langgraph_validation.js. Each checkpointer must start empty, so it has a database that no other program uses.
import { RedisSaver } from '@langchain/langgraph-checkpoint-redis';
import { validate } from '@langchain/langgraph-checkpoint-validation';

validate({
  checkpointerName: '@langchain/langgraph-checkpoint-redis',
  createCheckpointer: () => RedisSaver.fromUrl(`${process.env.KVSTORE_URL}/7`),
  async destroyCheckpointer(saver) {
    const keys = await saver.client.keys('*');
    if (keys.length > 0) await saver.client.del(keys);
    await saver.end();
  },
});
