<?php
// Uses the PHP SDK of docs/sdks.md, in the folder sdk.
//   php script.php URL TOPIC TOKEN

use OpenAPI\Client\{Api, ApiException, Configuration, Model};

// With Composer, require sdk/vendor/autoload.php instead.
require 'GuzzleHttp/autoload.php';
spl_autoload_register(function (string $class): void {
    $file = str_replace(['OpenAPI\\Client', '\\'], ['sdk/lib', '/'], $class) . '.php';
    if (is_file($file)) {
        require $file;
    }
});

function expect(string $what, mixed $got, mixed $want): void
{
    if ($got !== $want) {
        throw new Exception("$what is " . json_encode($got) . ', not ' . json_encode($want));
    }
}

/** Returns the problem with which a call is refused. */
function refusal(callable $call): Model\Problem
{
    try {
        $call();
    } catch (ApiException $e) {
        return $e->getResponseObject();
    }
    throw new Exception('a problem was expected');
}

[, $url, $topic, $token] = $argv;
$config = Configuration::getDefaultConfiguration()->setHost($url);
$topics = new Api\TopicsApi();
$producers = new Api\ProducersApi(new GuzzleHttp\Client(['headers' => ['Prefer' => 'random-id']]));
$records = new Api\RecordsApi();
$snapshots = new Api\SnapshotsApi();

expect('the code without a token', refusal(fn() => $topics->putTopic($topic))->getCode(), 'unauthenticated');
$config->setAccessToken($token);
$topics->putTopic($topic);

$producer = $producers->allocateProducer();
$exact = '{"a":null,"id":9007199254740993}';
$batch = (new Model\AppendRequest())->setPid($producer->getPid())->setEpoch($producer->getEpoch())->setBaseSeq(0)->setRecords([
    (new Model\AppendRecord())->setValue(17),
    (new Model\AppendRecord())->setValueText($exact)->setContentType('application/json'),
]);
expect('duplicate', $records->appendBatch($topic, 0, $batch)->getDuplicate(), false);
expect('duplicate', $records->appendBatch($topic, 0, $batch)->getDuplicate(), true);
$item = (new Model\AppendsItem())->setTopic($topic)->setPartition(0)
    ->setPid($batch->getPid())->setEpoch($batch->getEpoch())->setBaseSeq(0)->setRecords($batch->getRecords());
$acks = $records->appendBatches((new Model\AppendsRequest())->setAppends([$item]))->getAppends();
expect('duplicate', $acks[0]->getDuplicate(), true);
$gap = refusal(fn() => $records->appendBatch($topic, 0, $batch->setBaseSeq(5)));
expect('the gap', [$gap->getCode(), $gap->getExpectedSeq()], ['out-of-order-sequence', 2]);

$stored = $records->readTopic($topic, values: 'base64')->getRecords();
expect('the bytes', array_map(fn($record) => base64_decode($record->getValueBase64()), $stored), ['17', $exact]);

$snapshot = $snapshots->takeSnapshots((new Model\SnapshotRequest())->setTopic($topic))->getItems()[0];
expect('match', $snapshots->verifySnapshot($topic, 0, $snapshot->getOffset())->getMatch(), true);

$topics->deleteTopic($topic);
echo "php: all steps done\n";
